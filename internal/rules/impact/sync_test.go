package impact

import (
	"fmt"
	"strings"
	"testing"
)

func TestWarningsAboutSync(t *testing.T) {
	const cluster, migration = "sync: {transport: cluster}", "\nvips: []"
	for name, tt := range map[string]struct{ before, after, want string }{
		"only the cluster port": {"", cluster, ""},
		"multicast settings":    {"", "sync: {transport: cluster, group: 239.1.1.1, ttl: 2}", "ignores group and ttl;"},
		"a new transport":       {`sync: {group6: "ff02::81"}`, `sync: {transport: cluster, group6: "ff02::81"}`, "ignores group6;"},
		"no worse":              {"sync: {transport: cluster, ttl: 2}", "sync: {transport: cluster, ttl: 2, id: 7}", ""},
		"auto":                  {"", "sync: {ttl: 2}" + migration, ""},
		"switched off":          {"", "sync: {enabled: false, transport: cluster, ttl: 2}" + migration, ""},
		"a migration":           {cluster, cluster + migration, "such as keepalived"},
		"its end":               {cluster + migration, cluster, ""},
	} {
		got := Of(state{table(t, tt.before+"\nservices: []")}, state{table(t, tt.after+"\nservices: []")}).Warnings
		if len(got) != min(len(tt.want), 1) || !strings.Contains(fmt.Sprint(got), tt.want) {
			t.Errorf("%s: %v, want %q", name, got, tt.want)
		}
	}
}
