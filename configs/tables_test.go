package configs_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestParseTables(t *testing.T) {
	const shared = "timeouts: {udp: 5m}\nsync: {id: 7}\nchecks: {web: {http: {}}}\n"
	a := configs.TableFile{Name: "a", Data: []byte(shared + "vips: [{address: 10.9.0.100}]\nservices: [{service: 'tcp://10.9.0.100:80'}]")}
	const more = "vips: [{address: 10.9.0.101}]\nservices: [{service: 'tcp://10.9.0.101:80', checks: [web]}]"
	for _, text := range []string{more, shared + more} {
		doc, err := configs.ParseTables(configs.TableFile{Name: "b", Data: []byte(text)}, a)
		if err != nil || len(doc.Services) != 2 || len(doc.VIPs.List) != 2 || len(doc.Checks) != 1 || doc.Sync.ID != 7 || doc.Timeouts.UDP != 300 {
			t.Errorf("%s: %+v, %v", text, doc, err)
		}
	}
	for _, tt := range [][2]string{
		{"services: [{service: 'tcp://10.9.0.100:80'}]", "b:1: services[0]: duplicate: tcp://10.9.0.100:80 is also in a:5"},
		{"vips: [{address: 10.9.0.100/24}]", "b:1: vips[0]: duplicate: 10.9.0.100 is also in a:4"},
		{"vips: auto", "b:1: vips: conflicts with a:4"},
		{"sync: {id: 8}", "b:1: sync: conflicts with a:2"},
		{"timeouts: {udp: 6m}", "b:1: timeouts: conflicts with a:1"},
		{"checks: {web: {tcp: {}}}", "b:1: checks.web: conflicts with a:3"},
		{"\nservices: [{service: 'tcp://10.9.0.100:81', checks: [wbe]}]", "b:2: services[0].checks"},
		{"# nothing", "b: the file is empty"},
		{"services: []\n---\nservices: []", "b:3: a second document"},
	} {
		_, err := configs.ParseTables(a, configs.TableFile{Name: "b", Data: []byte(tt[0])})
		if !errors.Is(err, ipvs.ErrInvalid) || !strings.Contains(err.Error(), tt[1]) {
			t.Errorf("%s: %v, want %q", tt[0], err, tt[1])
		}
	}
	settings := configs.TableFile{Name: "a", Data: []byte(shared)}
	if _, err := configs.ParseTables(settings, settings); err == nil {
		t.Error("files without services were accepted")
	}
}

func TestPersistentClientsInSeveralFiles(t *testing.T) {
	first := configs.TableFile{Name: "a", Data: []byte("persistent_clients: stay")}
	for second, want := range map[string]string{
		"services: []":                           "",
		"persistent_clients: Stay\nservices: []": "",
		"persistent_clients: move":               "b:1: persistent_clients: conflicts with a:1",
		"persistent_clients: true":               "is not move or stay",

		"services: [{service: 'tcp://10.9.0.100:80', persistence: {timeout: 1h}, health: {when_down: drain}}]": "b:1: services[0].health.when_down",
	} {
		doc, err := configs.ParseTables(first, configs.TableFile{Name: "b", Data: []byte(second)})
		accepted := want == "" && doc.PersistentClients == "stay"
		refused := want != "" && err != nil && strings.Contains(err.Error(), want)
		if !accepted && !refused {
			t.Errorf("%s: %q, %v, want %q", second, doc.PersistentClients, err, want)
		}
	}
}
