//go:build slow

package verdicts

func init() { *seeds = 10_000 }
