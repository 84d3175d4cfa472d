package connsync

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// reads counts the reads of a kernel without connections.
type reads int

func (r *reads) Each(context.Context, func(*conns.Connection) error) error { *r++; return nil }

func TestGroupsNeedNoComparisonWithTheActiveDirector(t *testing.T) {
	const ofGroup = `{"service": "tcp://192.0.2.1:80", "scheduler": "mh"}`
	for services, want := range map[string]reads{
		ofGroup: 0,
		ofGroup + `, {"service": "tcp://10.9.0.100:80", "scheduler": "rr"}`: 2,
		ofGroup + `, {"service": "fwmark://7", "scheduler": "rr"}`:          2,
	} {
		var doc ipvs.Document
		text := `{"groups": {"edge": {"vips": ["192.0.2.1"], "everywhere": true}}, "vips": [{"address": "10.9.0.100"}], "services": [` + services + `]}`
		if err := json.Unmarshal([]byte(text), &doc); err != nil {
			t.Fatal(err)
		}
		table, err := doc.Table()
		if err != nil {
			t.Fatal(err)
		}
		var kernels reads
		l := leased{table: func() ipvs.Table { return table }, own: &kernels, ask: func(ctx context.Context, _ string) (io.ReadCloser, error) {
			var stream bytes.Buffer
			return io.NopCloser(&stream), conns.Write(ctx, &stream, &kernels)
		}}
		f := conns.Follower{Fetch: l.fetch, Table: l, Empty: func() bool { return true }}
		if s := f.Round(t.Context(), conns.Target{Active: "d1"}); s.Failure != nil || s.Proven == 0 || kernels != want {
			t.Errorf("%s: %d kernels were read, want %d and a proof: %+v", services, kernels, want, s)
		}
	}
}
