package main

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m.Run)) }

func TestSystemTrustStoreIsNotOverridden(t *testing.T) {
	const setting = "x509sslcertoverrideplatform=0"
	if info, _ := debug.ReadBuildInfo(); !strings.Contains(info.String(), setting) {
		t.Errorf("the default GODEBUG lacks %s", setting)
	}
}
