package main

import (
	"runtime/debug"
	"strings"
	"testing"
)

func TestSystemTrustStoreIsNotOverridden(t *testing.T) {
	const setting = "x509sslcertoverrideplatform=0"
	if info, _ := debug.ReadBuildInfo(); !strings.Contains(info.String(), setting) {
		t.Errorf("the default GODEBUG lacks %s", setting)
	}
}
