package connsync

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

func TestWhatCountsAsAProof(t *testing.T) {
	const s, asked = time.Second, 100 * time.Second
	failed := conns.Status{Failure: errors.New("cannot read")}
	for name, c := range map[string]struct {
		linked, proven time.Duration
		last           conns.Status
		untranslated   bool
		lacks          string
		relies         bool
	}{
		"compared since the question":        {linked: 50 * s, proven: asked},
		"compared before the link":           {linked: asked + s, proven: asked, lacks: "still copying"},
		"no link":                            {proven: asked, lacks: "not open yet"},
		"just started":                       {linked: asked - s, lacks: "still copying"},
		"a former owner with a large table":  {linked: asked - s, proven: 50 * s, lacks: "still copying"},
		"a standby with a large table":       {linked: 90 * s, proven: 95 * s, lacks: "still copying", relies: true},
		"its kernel drops the copies":        {linked: 95 * s, last: conns.Status{Began: asked}, lacks: "has not accepted"},
		"comparisons have begun to fail":     {linked: 95 * s, last: failed, lacks: "cannot read"},
		"the daemons have repeated all":      {linked: 85 * s, last: failed, lacks: "cannot read", relies: true},
		"no daemon repeats the translations": {linked: 10 * s, proven: 20 * s, last: failed, untranslated: true, lacks: "cannot read"},
	} {
		e := evidence{programmed: true, daemon: true, linked: c.linked, proven: c.proven, last: c.last, untranslated: c.untranslated}
		got := e.judge(asked+4*s, asked)
		if (got.Lacks == "") != (c.lacks == "") || !strings.Contains(got.Lacks, c.lacks) || got.Relies != c.relies {
			t.Errorf("%s: %+v, want %q, and relies %t", name, got, c.lacks, c.relies)
		}

		for _, unready := range []evidence{{daemon: true}, {programmed: true}} {
			e.programmed, e.daemon = unready.programmed, unready.daemon
			if got := e.judge(asked+4*s, asked); got.Lacks == "" || got.Relies {
				t.Errorf("%s: %+v passes", name, e)
			}
		}
	}
}

func TestAFakeKernelNeedsNoProof(t *testing.T) {
	node := nodetest.New(func(string, string, []byte) ([]byte, error) { return nil, errors.New("it was asked") })
	node.Elect("d1", "d1")
	table := ipvs.Document{Services: []ipvs.Service{{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80")), Scheduler: "rr"}}}
	if _, err := node.Replica.Write(t.Context(), api.Write{ID: "a", Replace: &table, Wait: api.WaitNone}); err != nil {
		t.Fatal(err)
	}

	s := Sync{node: node, replica: node.Replica}
	if err := s.AskProof(t.Context(), "d2", slot.Of(slot.Default)); err != nil {
		t.Error(err)
	}
}
