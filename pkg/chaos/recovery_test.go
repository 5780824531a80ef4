package chaos

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressHasOneLineForEachChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeEnv{}
		d := w.drill()
		d.World.CheckRecovered = func(context.Context, State, string, bool) (State, error) {
			return State{}, fmt.Errorf("the kube-apiserver on cp-%d restarted %s ago", 2+w.now()/(40*time.Second), w.now())
		}
		d.Run(t.Context())
		if got := w.count(string(KindWaiting)); got != 2 {
			t.Errorf("%d progress lines; want one for cp-2 and one for cp-3", got)
		}
	})
}
