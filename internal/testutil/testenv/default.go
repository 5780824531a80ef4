//go:build !(integration || slow)

package testenv

const isIntegration = false
