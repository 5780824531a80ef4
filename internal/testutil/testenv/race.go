//go:build race

package testenv

const isRace = true
