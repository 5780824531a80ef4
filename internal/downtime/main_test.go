package downtime

import (
	"os"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m.Run)) }
