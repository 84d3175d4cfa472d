package agent_test

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// TestFakeKernelTriesNoServer adds a server that is no neighbour of this host, which a probe would say without a packet.
func TestFakeKernelTriesNoServer(t *testing.T) {
	t.Parallel()
	doc, err := configs.ParseTable([]byte(`services: [{service: "tcp://192.0.2.100:80", destinations: [203.0.113.21]}]`), "table")
	if err != nil {
		t.Fatal(err)
	}

	result, err := start(t, memkernel.New())[0].client.Write(t.Context(), api.Write{Replace: &doc, Wait: api.WaitAll})
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range result.Warnings {
		if strings.Contains(w.Message, "server 203.0.113.21") {
			t.Errorf("it was tried: %+v", w)
		}
	}
}
