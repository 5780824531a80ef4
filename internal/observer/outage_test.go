package observer

import (
	"context"
	"testing"

	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/collect"
)

func TestOnlyErrorsThatMayClearAreOutages(t *testing.T) {
	failure := func(reasons ...cluster.Reason) error {
		return usererr.WithHint(&collect.NoNodeAvailableError{Reasons: reasons}, "hint")
	}
	for name, tt := range map[string]struct {
		err  error
		want bool
	}{
		"no route or DNS":           {err: failure(cluster.NoConnection), want: true},
		"refused":                   {err: failure(cluster.Refused), want: true},
		"timeout":                   {err: failure(cluster.Silent), want: true},
		"wrong clock":               {err: failure(cluster.Expired), want: true},
		"only a worker has started": {err: failure(cluster.Absent, cluster.NoConnection), want: true},
		"no error":                  {},
		"interrupt":                 {err: context.Canceled},
		"wrong port":                {err: failure()},
		"wrong CA":                  {err: failure(cluster.NoConnection, cluster.WrongCertificate)},
		"wrong role":                {err: failure(cluster.NoConnection, cluster.Unauthorized)},
		"wrong name":                {err: failure(cluster.WrongName)},
		"endpoint is a worker":      {err: failure(cluster.Absent)},
		"maintenance mode":          {err: failure(cluster.Maintenance)},
	} {
		if got := DescribeOutage(tt.err); (got != "") != tt.want {
			t.Errorf("%s: message = %q; want an outage: %t", name, got, tt.want)
		}
	}
}
