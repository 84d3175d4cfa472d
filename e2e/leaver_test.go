package e2e_test

import (
	"regexp"
	"strings"
)

// The leaver is the real server .21, in both families.
var leaverRule = regexp.MustCompile(`-r \S+[.:]21\]?:\d+ .*-w (\d+)`)

// leaverWeights returns the leaver's weight in each service of the kernel that has it.
func (n *node) leaverWeights() string {
	var weights []string
	for _, rule := range leaverRule.FindAllStringSubmatch(n.ipvsadm("-Sn"), -1) {
		weights = append(weights, rule[1])
	}
	return strings.Join(weights, " ")
}

func (l *lab) awaitLeaver(want string, directors ...*node) {
	l.t.Helper()
	for _, n := range directors {
		l.await("weights of the leaver on "+n.name, func() error {
			got := n.leaverWeights()
			return unless(got == want, "got %q, want %q", got, want)
		})
	}
}

// The weights of the leaver in the six services of natTable.
const (
	leaverServes = "1 1 1 1 1 1"
	leaverLeaves = "0 0 0 0 0 0"
	leaverIsOut  = ""
)

// These edit a table with natServers and natServers6.
var (
	nameLeaver   = strings.NewReplacer(`.21,`, `.21, name: leaver,`, `::21",`, `::21", name: leaver,`).Replace
	deleteLeaver = strings.NewReplacer(`{address: 10.9.0.21, forward: masq}, `, "", `{address: "2001:db8::21", forward: masq}, `, "").Replace
)

// withServiceKeys adds keys to each service of such a table.
func withServiceKeys(keys, table string) string {
	return strings.ReplaceAll(table, "destinations:", keys+", destinations:")
}

// edit applies a table with the lab's groups, and returns the answer when all kernels have it.
func (l *lab) edit(table string) string {
	l.t.Helper()
	return l.nodes[0].mustApply(table+l.groupKeys, "apply", "-f", "-", "--wait", "all", "--allow-deletes", "100")
}
