package build

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
)

func TestPatchCountsOnceForEachMachine(t *testing.T) {
	const limitInMiB = 512
	documents, _ := input.Parse("patch.yaml", []byte("machine: {files: [{content: "+strings.Repeat("x", 1<<20)+"}]}"))
	log, machines := &finding.Log{}, 0
	defer func() {
		exceeded, ok := recover().(finding.LimitExceeded)
		if !ok || machines != limitInMiB-1 || exceeded.Instead == "" {
			t.Errorf("after %d machines with a patch of 1 MiB, got %+v; want the total limit with a fix", machines, exceeded)
		}
	}()
	for ; machines < 1000; machines++ {
		reserveMachineMemory(log, documents[0], nil, []*Patch{NewPatch(documents[0], documents...)})
	}
}
