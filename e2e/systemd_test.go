package e2e_test

import (
	"os"
	"os/exec"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab/systemd"
)

// A manager is a real systemd for one host of the lab.
type manager struct {
	host *node
	dir  string // its units and sockets
}

// hurried goes before the command of a service.
const hurried = systemd.Hurried

// startManager starts a systemd whose bus the agent takes for the system's. The lab must have called mountCgroups.
func (n *node) startManager() manager {
	m := manager{n, n.dir + ".run"}
	systemd.Start(n.lab.net(), n.ns, systemd.Dir(m.dir), m.dir+".log")
	n.env = append(n.env, systemd.Dir(m.dir).BusVariable())
	return m
}

func (m manager) write(unit, text string) {
	must(m.host.lab.t, os.WriteFile(systemd.Dir(m.dir).UnitFile(unit), []byte(text), 0o644))
}

func (m manager) command(args ...string) *exec.Cmd { return systemd.Dir(m.dir).Command(args...) }

func (m manager) systemctl(args string) {
	m.host.lab.t.Helper()
	if out, err := m.command(strings.Fields(args)...).CombinedOutput(); err != nil {
		m.host.lab.t.Fatalf("systemctl %s on %s: %v\n%s", args, m.host.name, err, out)
	}
}
