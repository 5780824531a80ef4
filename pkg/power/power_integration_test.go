//go:build integration || slow || race

package power

import (
	"context"
	"errors"
	"testing"
)

func TestErrorIsUnsureAfterEarlierRequest(t *testing.T) {
	t.Parallel()
	f := &disconnectingSession{}
	checkSetFails(t, &device{timeout: Timeout, open: func(context.Context, Settings, string) (session, error) {
		if f.requested {
			return nil, errors.New("connection refused")
		}
		return f, nil
	}}, false, true, "connection refused", "")
}
