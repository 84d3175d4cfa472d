// Package hostneeds holds the list of package needs against this host. An Examiner does so once, for doctor and for the
// warnings of a change. A Watcher keeps the result up to date, for the status and the rank.
package hostneeds

import (
	"errors"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall/ruleset"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Host answers as the functions of package host do. It changes nothing.
type Host interface {
	Sysctl(path string) (string, error)
	Module(name string) ModuleState
	RouteOf(p host.Packet) (host.Route, error)
	RefusesSource(from, to netip.Addr, index int) (bool, error)
	LinkAt(index int) (host.Link, error)
	LinkNamed(name string) (host.Link, error)
	Snapshot() (host.Snapshot, error)
	// SetsMark reports whether a rule sets a mark. It fails if that cannot be told.
	SetsMark(mark uint32, family ipvs.Family) (bool, error)
}

// A ModuleState is what is known about a part of the kernel without loading it.
type ModuleState int

// The states of a module.
const (
	Unlisted ModuleState = iota // the kernel's lists of modules cannot be read
	Absent
	Installed
	Loaded
)

// Module returns the state of a module of this host's kernel.
func Module(name string) ModuleState {
	if inSysfs(name) {
		return Loaded
	}
	release, _ := host.Sysctl("kernel/osrelease")
	dir := "/lib/modules/" + release
	builtin, _ := os.ReadFile(dir + "/modules.builtin")
	loadable, err := os.ReadFile(dir + "/modules.dep")
	switch file := "/" + name + ".ko"; {
	case strings.Contains(string(builtin), file):
		return Loaded
	case strings.Contains(string(loadable), file):
		return Installed
	case err != nil:
		return Unlisted
	}
	return Absent
}

func inSysfs(module string) bool {
	_, err := os.Stat("/sys/module/" + module)
	return err == nil
}

// listedFor is how long the lists of modules, which are large, are not read again.
const listedFor = time.Minute

// failedRest is the pause after the rules could not be read, because each attempt may run modprobe.
const failedRest = 5 * time.Minute

// Linux is this host. The zero value is ready for any goroutine.
type Linux struct {
	asking  sync.Mutex
	netlink host.Reader

	listing  sync.Mutex
	listed   map[string]ModuleState
	listedAt time.Time

	mu     sync.Mutex
	reader ruleset.MarkReader
	marks  *ruleset.Marks
	err    error
	rested time.Time // when the rules may be read again
}

// Close releases the sockets.
func (l *Linux) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reader.Close()

	l.asking.Lock()
	defer l.asking.Unlock()
	l.netlink.Close()
	l.netlink = host.Reader{}
}

// ask puts a question to the kernel on one lasting socket, because a look has one for each server.
func ask[Q, A any](l *Linux, method func(host.Reader, Q) (A, error), question Q) (A, error) {
	l.asking.Lock()
	defer l.asking.Unlock()
	if l.netlink == (host.Reader{}) {
		l.netlink, _ = host.OpenReader() // the zero Reader tries a socket of its own, and reports the error
	}
	return method(l.netlink, question)
}

// RouteOf implements Host.
func (l *Linux) RouteOf(p host.Packet) (host.Route, error) { return ask(l, host.Reader.RouteOf, p) }

// LinkAt implements Host.
func (l *Linux) LinkAt(index int) (host.Link, error) { return ask(l, host.Reader.LinkAt, index) }

// LinkNamed implements Host.
func (l *Linux) LinkNamed(name string) (host.Link, error) { return ask(l, host.Reader.LinkNamed, name) }

// Sysctl implements Host.
func (*Linux) Sysctl(path string) (string, error) { return host.Sysctl(path) }

// Module implements Host.
func (l *Linux) Module(name string) ModuleState {
	if inSysfs(name) {
		return Loaded
	}

	l.listing.Lock()
	defer l.listing.Unlock()
	if time.Since(l.listedAt) > listedFor {
		l.listed = map[string]ModuleState{}
		l.listedAt = time.Now()
	}
	if _, known := l.listed[name]; !known {
		l.listed[name] = Module(name)
	}
	return l.listed[name]
}

// RefusesSource implements Host.
func (*Linux) RefusesSource(from, to netip.Addr, index int) (bool, error) {
	return host.RefusesSource(from, to, index)
}

// Snapshot implements Host.
func (*Linux) Snapshot() (host.Snapshot, error) {
	conn, err := host.Dial(host.LockTimeout)
	if err != nil {
		return host.Snapshot{}, err
	}
	defer conn.Close()
	return conn.Read()
}

// SetsMark implements Host.
func (l *Linux) SetsMark(mark uint32, family ipvs.Family) (bool, error) {
	marks, err := l.readMarks()
	if err != nil {
		return false, err
	}

	switch named, possible := marks.Sets(mark, family == ipvs.IPv6); {
	case named:
		return true, nil
	case possible:
		return false, errors.New("a rule computes marks")
	case firewall.HasLegacyRules():
		return false, errors.New("the rules of iptables-legacy cannot be read")
	}
	return false, nil
}

func (l *Linux) readMarks() (*ruleset.Marks, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Now().Before(l.rested) {
		return l.marks, l.err
	}

	// Without its module, nftables has no rules, and to ask would load it.
	if l.marks == nil && l.Module("nf_tables") == Installed {
		return &ruleset.Marks{}, nil
	}

	l.marks, l.err = l.reader.Read()
	if l.err != nil {
		l.rested = time.Now().Add(failedRest)
	}
	return l.marks, l.err
}
