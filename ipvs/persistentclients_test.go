package ipvs_test

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const persistent = `"persistence":{"timeout":"1h"},`

// withBackup returns a table with the servers 1 and 2, and the backup 3.
func withBackup(t *testing.T, settings string) (table ipvs.Table) {
	t.Helper()
	text := `{"services":[{"service":"tcp://10.9.0.100:80","checks":["tcp"],` + settings +
		`"destinations":[{"address":"10.9.0.1:80"},{"address":"10.9.0.2:80"},{"address":"10.9.0.3:80","backup":true}]}]}`
	if err := table.UnmarshalJSON([]byte(text)); err != nil {
		t.Fatal(err)
	}
	return table
}

func setClients(to ipvs.PersistentClients) ipvs.Change {
	return ipvs.Change{Op: ipvs.SetPersistentClients, PersistentClients: to}
}

func TestWhoHasWeightZeroWhenClientsStay(t *testing.T) {
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))
	noQuorum := down(1)
	noQuorum.Down = true
	for name, tt := range map[string]struct {
		settings   string
		verdict    ipvs.Verdict
		drained    byte // 9 = none of them
		move, stay string
	}{
		"healthy":                {persistent, down(), 9, "1:1 2:1 3:0", "1:1 2:1"},
		"failed":                 {persistent, down(1), 9, "1:0 2:1 3:0", "2:1"},
		"drained":                {persistent, down(), 1, "1:0 2:1 3:0", "1:0 2:1"},
		"drained and failed":     {persistent, down(1), 1, "1:0 2:1 3:0", "2:1"},
		"no quorum":              {persistent, noQuorum, 9, "1:0 2:0 3:1", "2:0 3:1"},
		"the last one drained":   {persistent, down(2), 1, "1:0 2:0 3:1", "1:0 3:1"},
		"ignored checks":         {persistent, down(1, 2, 3), 1, "1:0 2:1 3:0", "1:0 2:1"},
		"drained, idle backup":   {persistent, down(), 3, "1:1 2:1 3:0", "1:1 2:1"},
		"drained, needed backup": {persistent, down(1, 2), 3, "1:1 2:1 3:0", "1:1 2:1 3:0"},
		"no persistence":         {"", down(1), 1, "1:0 2:1 3:0", "1:0 2:1 3:0"},
	} {
		drains, err := ipvs.DrainsOf(ipvs.Drain{Address: netip.AddrFrom4([4]byte{10, 9, 0, tt.drained})})
		if err != nil {
			t.Fatal(err)
		}
		table := withBackup(t, tt.settings)
		e := ipvs.Effective{}.WithTable(table).WithDrains(drains).WithVerdicts(ipvs.ServiceVerdict{Key: key, Verdict: tt.verdict})
		expect := func(clients ipvs.PersistentClients, want string) {
			next, err := table.Apply(setClients(clients))
			if err != nil {
				t.Fatal(err)
			}
			e = e.WithTable(next)
			var weights []string
			for _, d := range e.Table().Service(key).Destinations {
				weights = append(weights, fmt.Sprintf("%d:%d", d.Addr.Addr().As4()[3], d.Weight))
			}
			if got := strings.Join(weights, " "); got != want || e.Table().PersistentClients() != clients {
				t.Errorf("%s with %s: %q, want %q", name, clients, got, want)
			}
		}
		expect(ipvs.ClientsStay, tt.stay)
		expect(ipvs.ClientsMove, tt.move)
	}
}

func TestStayRefusesWhenDownDrain(t *testing.T) {
	const drain = `"health":{"when_down":"drain"},`
	plain, sticky := withBackup(t, drain), withBackup(t, persistent+drain)
	staying, err := plain.Apply(setClients(ipvs.ClientsStay))
	if err != nil {
		t.Fatal(err)
	}
	doc := sticky.Document()
	doc.PersistentClients = ipvs.ClientsStay
	_, ofDocument := doc.Table()
	_, ofKey := sticky.Apply(setClients(ipvs.ClientsStay))
	_, ofService := staying.Apply(ipvs.Diff(plain, sticky)...)
	for i, err := range []error{ofDocument, ofKey, ofService} {
		if !errors.Is(err, ipvs.ErrInvalid) || !strings.Contains(err.Error(), "health.when_down") {
			t.Errorf("way %d: %v", i, err)
		}
	}
	if back, err := sticky.Apply(ipvs.Diff(sticky, staying)...); err != nil || !back.Equal(staying) {
		t.Errorf("both keys in one change: %v", err)
	}
	if _, err := plain.Apply(setClients("")); !errors.Is(err, ipvs.ErrInvalid) {
		t.Errorf("no value: %v", err)
	}
}
