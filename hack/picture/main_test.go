//go:build linux && (integration || slow)

package main

import (
	"os"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m.Run)) }
