package etcdflags

import (
	"flag"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/server/v3/embed"
)

// TestUnsupportedFlagsMatchEtcdParser checks that the flag parser of etcd 3.7 rejects the removed flags and
// accepts their replacements.
func TestUnsupportedFlagsMatchEtcdParser(t *testing.T) {
	parse := func(args ...string) error {
		fs := flag.NewFlagSet("etcd", flag.ContinueOnError)
		fs.SetOutput(io.Discard)
		embed.NewConfig().AddFlags(fs)
		for i, arg := range args {
			if f := fs.Lookup(arg); f != nil {
				args[i] += "=" + f.DefValue
			}
			args[i] = "--" + args[i]
		}
		return fs.Parse(args)
	}
	names := slices.Concat(removedIn36, removedIn37, managedSince14, alwaysManaged, slices.Collect(maps.Keys(gates)))
	for _, name := range renamed {
		names = append(names, "experimental-"+name)
	}
	for _, name := range names {
		unsupported, _ := FindUnsupported(name)
		isManaged := slices.Contains(managedSince14, name) || slices.Contains(alwaysManaged, name)
		wantAccepted := isManaged && !strings.HasPrefix(name, "experimental-")
		if err := parse(name); (err == nil) != wantAccepted {
			t.Errorf("etcd 3.7 returned %v for --%s; FindUnsupported returned %q", err, name, unsupported.Reason)
		}
		if unsupported.Replacement != "" {
			if err := parse(unsupported.Replacement); err != nil {
				t.Errorf("replacement for --%s: %v", name, err)
			}
			if _, isUnsupported := FindUnsupported(unsupported.Replacement); isUnsupported {
				t.Errorf("%s, the replacement for %s, is also unsupported", unsupported.Replacement, name)
			}
		}
		if _, after, ok := strings.Cut(unsupported.Reason, "feature gate "); ok {
			gate, _, _ := strings.Cut(after, " ")
			if err := parse("feature-gates=" + gate + "=true"); err != nil {
				t.Errorf("feature gate for --%s: %v", name, err)
			}
		}
	}
	if _, ok := FindUnsupported("election-timeout"); ok {
		t.Error("election-timeout is reported as unsupported; want it supported")
	}
}

// TestIsKnown checks that the flag lists include every etcd 3.7 flag.
func TestIsKnown(t *testing.T) {
	fs := flag.NewFlagSet("etcd", flag.ContinueOnError)
	embed.NewConfig().AddFlags(fs)
	fs.VisitAll(func(f *flag.Flag) {
		if !IsKnown(f.Name) {
			t.Errorf("%s is not known", f.Name)
		}
	})
	if IsKnown("listen-metrics-url") {
		t.Error("listen-metrics-url is known; want listen-metrics-urls only")
	}
}
