//go:build integration && !slow

package verdicts

func init() { *seeds = 300 }
