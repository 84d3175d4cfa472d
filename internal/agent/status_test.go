package agent_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// TestStatusWithoutIPVS: directors that vote and lead but balance nothing are not a healthy cluster until their
// kernels have the module. An empty table does not need it.
func TestStatusWithoutIPVS(t *testing.T) {
	t.Parallel()
	kernels := []*memkernel.Kernel{memkernel.New(), memkernel.New(), memkernel.New()}
	for _, k := range kernels {
		k.Refuse(func(string, string) error { return kernel.ErrNoModule })
	}
	nodes := start(t, kernels...)
	says := func(want string, faults int) {
		t.Helper()
		await(t, want, func(ctx context.Context) error {
			s, err := nodes[0].client.Status(ctx)
			if err == nil && (!strings.HasPrefix(s.Headline(), want) || len(s.NeedsAttention()) != faults) {
				err = errors.New(s.Headline())
			}
			return err
		})
	}
	says("test: nothing to serve: the table is empty; d", 0)
	if _, err := nodes[0].client.Write(t.Context(), add(web, "rr")); err != nil {
		t.Fatal(err)
	}
	says("test: NOBODY SERVES: d1, d2, d3: the kernel has no IPVS, and balances no traffic; run modprobe ip_vs", 1)
	for _, k := range kernels {
		k.Refuse(nil)
	}
	says("test: no server in tcp://10.9.0.100:80; d", 0)
}

func TestStatusSaysWhoAnswers(t *testing.T) {
	t.Parallel()
	for _, n := range start(t, memkernel.New(), memkernel.New(), nil) {
		await(t, "the address of "+n.name, func(ctx context.Context) error {
			s, err := n.client.Status(ctx)
			if err == nil && !strings.HasPrefix(s.AnsweredBy, n.address.String()+":") {
				err = errors.New("answered by " + s.AnsweredBy)
			}
			return err
		})
	}
}
