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
		{table(service("persistent_clients: stay")), "services[0].persistent_clients: unknown key; want one of service, name, comment, vip, scheduler, persistence, flags, snat, checks, health, delete_delay, destinations; persistent_clients is a key at the top level\n"},
		{table(service("health: {delete_delay: 5m}")), "; delete_delay is a key under services[]\n"},
		{table("Delete_Delay: 5m\nservices: []"), "; delete_delay is a key under services[]\n"},
		{table(service("when_down: remove")), "when_down is a key under services[].health\n"},
		{table("health.quorum: 2\nservices: []"), "quorum is a key under services[].health\n"},
		{table(service("weight: 2")), "weight is a key under services[].destinations[]\n"},
		{table(service("timeout: 5m")), "timeout is a key under services[].persistence and under checks.NAME\n"},
		{table("checks: {web: {http: {timeout: 5s}}}\nservices: []"), "timeout is a key under checks.NAME and under services[].persistence\n"},
		{table("checks: {web: {http: {}}, interval: 5s}\nservices: []"), `not "5s"; interval is a key under checks.NAME`},
		{table("checks:\n  web: {tcp: {}}\n  services: []"), "; services is a key at the top level\n"},
		{table("ask_neighbors: true\nservices: []"), "ask_neighbors is a key under cluster of the agent's configuration\n"},
		{config("ask_neighbors: true"), "; ask_neighbors is a key under cluster\n"},
		{config("hooks: {on_crash: move}"), "on_crash is a key under track[]\n"},
		{config("persistent_clients: stay"), "persistent_clients is a key at the top level of the table\n"},
		// These are no keys anywhere, parts of a value, or names with a wrong value.
		{config("neighbors: true"), "notify, mail, api\n"},
		{config("mail: {user: ann,backup}"), "helo, timeout\n"},
		{table("groups: {dns: [10.9.0.1]}\nservices: []"), "not a list (" + quotesHint + ")\n"},
		{config("checks: {commands: {ping: [ping]}}"), "is not an absolute path\n"},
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
