package configs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestMisplacedKeys(t *testing.T) {
	service := func(keys string) string { return `services: [{service: "tcp://10.9.0.100:80", ` + keys + "}]\n" }
	table := func(text string) error { _, err := ParseTable([]byte(text), "t"); return err }
	config := func(text string) error { _, err := Parse([]byte(minimal+text), "c"); return err }

	for _, c := range []struct {
		err  error
		want string
	}{
		{table(service("persistent_clients: stay")), "services[0].persistent_clients: unknown key; persistent_clients belongs at the top level; here, want one of service, name,"},
		{table(service("health: {delete_delay: 5m}")), "unknown key; delete_delay belongs under services[];"},
		{table("Delete_Delay: 5m\nservices: []"), "unknown key; delete_delay belongs under services[];"},
		{table(service("when_down: remove")), "when_down belongs under services[].health;"},
		{table("health.quorum: 2\nservices: []"), "quorum belongs under services[].health;"},
		{table(service("weight: 2")), "weight belongs under services[].destinations[];"},
		{table(service("timeout: 5m")), "timeout belongs under services[].persistence or under checks.NAME;"},
		{table("checks: {web: {http: {timeout: 5s}}}\nservices: []"), "timeout belongs under checks.NAME or under services[].persistence;"},
		{table("checks: {web: {http: {}}, interval: 5s}\nservices: []"), `not "5s"; if you mean the key, interval belongs under checks.NAME`},
		{table("ask_neighbors: true\nservices: []"), "ask_neighbors belongs under cluster of the agent's configuration;"},
		{config("ask_neighbors: true"), "ask_neighbors: unknown key; ask_neighbors belongs under cluster; here, want one of node,"},
		{config("hooks: {on_crash: move}"), "on_crash belongs under track[];"},
		{config("persistent_clients: stay"), "persistent_clients belongs at the top level of the table;"},
		// These are no keys anywhere, or parts of a value.
		{config("neighbors: true"), "unknown key; want one of node,"},
		{config("mail: {user: ann,backup}"), "unknown key; want one of to,"},
	} {
		if !strings.Contains(fmt.Sprint(c.err), c.want) {
			t.Errorf("%v\nwant %s", c.err, c.want)
		}
	}
}

// TestEveryKeyFindsItsPlace puts each key under timeouts or reconcile, which have few keys of their own.
func TestEveryKeyFindsItsPlace(t *testing.T) {
	for wrong, isTable := range map[string]bool{"timeouts": true, "reconcile": false} {
		f := &file{isTable: isTable}
		for _, k := range topPlace(isTable).allKeys() {
			want := "under " + strings.TrimSuffix(k.path, "."+k.name)
			if k.path == k.name {
				want = "at the top level"
			}

			got := f.rightPlace(wrong, k.name)
			isAmbiguous := len(topPlace(isTable).keysNamed(k.name)) > maxRightPlaces
			if !strings.Contains(got+" ", want+" ") && !isAmbiguous {
				t.Errorf("%s: %q, want %q", k.path, got, want)
			}
		}
	}
}

func TestErrorsHideTheSecretKeys(t *testing.T) {
	want := strings.Fields("args body expect headers host http key md5 not_body notify password password_file path secret_file send url url_file user")
	if got := slices.Compact(slices.Sorted(slices.Values(secretKeys()))); !slices.Equal(got, want) {
		t.Errorf("errors hide the values of %v, want %v", got, want)
	}
}
