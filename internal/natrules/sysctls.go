package natrules

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/forwarding"
	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/internal/sysctlnote"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// hostSysctls are those of this process's network namespace, by their names with dots.
type hostSysctls struct{}

func (hostSysctls) Sysctl(name string) (string, error) {
	return host.Sysctl(strings.ReplaceAll(name, ".", "/"))
}

func (hostSysctls) SetSysctl(name, value string) error {
	return host.SetSysctl(strings.ReplaceAll(name, ".", "/"), value)
}

// A setting is a sysctl that SNAT needs.
type setting struct {
	name    string
	value   int
	atLeast bool // a higher value of the operator stays
}

// settings returns the sysctls for SNAT with these timeouts of IPVS. A translation must last as long as its connection.
func settings(t ipvs.Timeouts) []setting {
	const conntrack = "net.netfilter.nf_conntrack_"
	return []setting{
		{conntrack + "tcp_be_liberal", 1, false}, // a former owner's sequence numbers are stale
		{conntrack + "events", 1, false},         // by default, entries that begin while no agent listens never have events
		{conntrack + "udp_timeout", int(t.UDP), true},
		{conntrack + "udp_timeout_stream", int(t.UDP), true},
		{conntrack + "tcp_timeout_established", int(t.TCP), true},
		{"net.ipv4.vs.conntrack", 1, false},
	}
}

// A sysctlError names the settings that this host lacks.
type sysctlError struct {
	cause       error
	assignments string // for sysctl -w, each after a space
}

var errSysctlsOff = errors.New("reconcile.sysctls is false")

// tune sets the sysctls that differ, if it may, and returns those that it has changed.
func tune(notes sysctlnote.Notes, t ipvs.Timeouts, may bool) (changed []string, lacking sysctlError) {
	for _, s := range settings(t) {
		now, original, err := notes.Original(s.name)
		if own, _ := strconv.Atoi(original); s.atLeast {
			s.value = max(s.value, own)
		}
		want := strconv.Itoa(s.value)
		switch {
		case err != nil:
		case now == want:
			continue
		case !may:
			err = errSysctlsOff
		default:
			err = notes.SetSysctl(s.name, want)
		}
		if err == nil {
			changed = append(changed, s.name+"="+want)
		} else {
			lacking = sysctlError{err, lacking.assignments + " " + s.name + "=" + want}
		}
	}
	return changed, lacking
}

// restore undoes tune, and returns the names of the sysctls that it has changed.
func restore(notes sysctlnote.Notes) (changed []string, failed error) {
	for _, s := range settings(ipvs.Timeouts{}) {
		if set, err := notes.Restore(s.name); err != nil {
			failed = fmt.Errorf("restore the sysctl %s: %w", s.name, err)
		} else if set {
			changed = append(changed, s.name)
		}
	}
	return changed, failed
}

// Forwarding reports whether this host forwards the packets of a family, and names the sysctl for that.
func Forwarding(f ipvs.Family) (sysctl string, on bool) { return forwards(hostSysctls{}, f) }

func forwards(kernel sysctlnote.Sysctls, f ipvs.Family) (sysctl string, on bool) {
	sysctl = forwarding.Sysctl(f)
	value, err := kernel.Sysctl(sysctl)
	return sysctl, err == nil && value != "0"
}
