//go:build !(integration || slow || race)

package testenv

const isIntegration = false
