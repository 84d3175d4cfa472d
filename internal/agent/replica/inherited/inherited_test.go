package inherited_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/inherited"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A kernel has one character for each of the servers 21 to 24: its weight, or c for one with clients. An empty one lacks
// the service.
type kernel string

func (k kernel) Destinations(context.Context, ipvs.ServiceKey) (list []ipvs.DestinationEntry, err error) {
	if k == "" {
		return nil, os.ErrNotExist
	}

	for i, state := range k {
		var d ipvs.DestinationEntry
		d.Addr = netip.MustParseAddrPort(fmt.Sprintf("10.8.0.%d:80", 21+i))
		if state != '0' {
			d.Weight = 1
		}
		if state == 'c' {
			d.ActiveConnections, d.Stats.InPackets = 1, 1
		}
		list = append(list, d)
	}
	return list, nil
}

func TestAnnounce(t *testing.T) {
	const (
		service = `services: [{service: "tcp://10.9.0.100:80", checks: [tcp], destinations: [10.8.0.21, 10.8.0.22, 10.8.0.23, {address: 10.8.0.24, weight: 0}], health: {%s}}]`
		strict  = "fail_open: never, when_down: remove"
	)
	for name, c := range map[string]struct {
		health        string
		kernels       map[string]kernel
		silent        string
		want, warning string
	}{
		"on a standby":                     {strict, map[string]kernel{"d2": "101"}, "", "[10.8.0.21:80 10.8.0.23:80]", ""},
		"on two idle kernels":              {strict, map[string]kernel{"d1": "100", "d2": "110"}, "", "[10.8.0.21:80 10.8.0.22:80]", ""},
		"one has the clients":              {strict, map[string]kernel{"d1": "100", "d2": "0c0", "d3": "001"}, "", "[10.8.0.22:80]", ""},
		"in no kernel":                     {strict, nil, "", "", ""},
		"all servers are out":              {"fail_open: never", map[string]kernel{"d2": "000"}, "", "[]", ""},
		"weight 0 in the table too":        {strict, map[string]kernel{"d2": "1000"}, "", "[10.8.0.21:80 10.8.0.24:80]", ""},
		"default keys":                     {"", map[string]kernel{"d1": "100"}, "", "[10.8.0.21:80]", ""},
		"default keys, and a silent judge": {"", map[string]kernel{"d2": "100"}, "d1", "", ""},
		"a silent standby":                 {strict, map[string]kernel{"d1": "100"}, "d2", "[10.8.0.21:80]", ""},
		"a silent judge":                   {strict, map[string]kernel{"d2": "100"}, "d1", "", "d1 did not answer"},
	} {
		var told sync.Map
		node := nodetest.New(func(id, method string, body []byte) ([]byte, error) {
			switch {
			case id == c.silent:
				return nil, io.EOF
			case method == peers.InUse:
				return peers.Answer(t.Context(), method, body, inherited.Reader{Kernel: c.kernels[id]}.InUse)
			}

			var list []inherited.Service
			err := json.Unmarshal(body, &list)
			told.Store(id, fmt.Sprint(list[0].Servers))
			return []byte("{}"), err
		})
		node.Elect("d1", "d1")
		after := node.Apply(t, fmt.Sprintf(service, c.health)).Table()

		if again := inherited.Announce(t.Context(), node, after, after); again != nil {
			t.Errorf("%s: an unchanged table warns: %v", name, again)
		}
		if _, found := told.Load("d3"); found {
			t.Errorf("%s: an unchanged table is announced", name)
		}

		warnings := inherited.Announce(t.Context(), node, ipvs.Table{}, after)
		if got, _ := told.LoadOrStore("d1", ""); got != c.want {
			t.Errorf("%s: the active director hears of %q, want %q", name, got, c.want)
		}
		if (len(warnings) > 0) != (c.warning != "") || !strings.Contains(fmt.Sprint(warnings), c.warning) {
			t.Errorf("%s: warnings %v, want %q", name, warnings, c.warning)
		}
	}
}
