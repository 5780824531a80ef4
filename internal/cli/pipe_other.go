//go:build !unix

package cli

// Abandoned always returns false, because this platform cannot detect that the reader of Out has exited.
func (s *Streams) Abandoned() bool { return false }
