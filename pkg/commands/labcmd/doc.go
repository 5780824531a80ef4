// Package labcmd implements the `vipctl lab` commands, and the hidden command that runs the internal
// processes of a lab.
package labcmd
