package talosapi

import (
	"context"
	"slices"
	"sync"
)

// history retains the most recent entries of a log and lets readers follow new entries.
type history[T any] struct {
	keep int // number of entries to retain; up to 25% more can be buffered

	mu      sync.Mutex    // guards the following fields
	entries []T           // oldest first
	dropped int           // the number of entries that were removed from the front
	grown   chan struct{} // closed and replaced when an entry is added
}

func newHistory[T any](keep int) *history[T] {
	return &history[T]{keep: keep, grown: make(chan struct{})}
}

// add appends the entry that next returns. The lock is held while next runs, so entries are created in order.
func (h *history[T]) add(next func() T) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.entries = append(h.entries, next())
	if len(h.entries) > h.keep+h.keep/4 { // trim in batches to avoid a copy per entry
		extra := len(h.entries) - h.keep
		h.entries = slices.Clone(h.entries[extra:])
		h.dropped += extra
	}
	close(h.grown)
	h.grown = make(chan struct{})
}

// stream sends the retained entries, starting at the index that first returns. If follow is true, it then
// sends new entries until ctx is done.
func (h *history[T]) stream(ctx context.Context, follow bool, first func([]T) int, send func(T) error) error {
	h.mu.Lock()
	next := h.dropped + first(h.entries)
	for {
		batch, grown := slices.Clone(h.entries[max(0, next-h.dropped):]), h.grown
		next = h.dropped + len(h.entries)
		h.mu.Unlock()
		for _, e := range batch {
			if err := send(e); err != nil {
				return err
			}
		}
		if !follow {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-grown:
		}
		h.mu.Lock()
	}
}

// tailIndex returns the index at which the last n entries start, or 0 if n is negative.
func tailIndex[T any](entries []T, n int) int {
	if n < 0 {
		return 0
	}
	return max(0, len(entries)-n)
}
