package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"slices"
	"syscall"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/doubts"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
)

// Interfaces returns the interfaces and addresses that cfg names and this host lacks.
func Interfaces(cfg configs.Config) []api.Fault {
	var l findings
	check := func(code fault.Code, key, name string) {
		if name == "" {
			return
		}
		link, err := host.LinkNamed(name)
		if problem := host.Problem(name, link.Flags, err == nil); problem != "" {
			f := l.add(code, key, "%s", problem)
			f.Interface, f.Remedy = name, "repair it, or correct "+key+"; this host's interfaces: ip -brief link"
		}
	}
	check(fault.VIPLink, "vip.interface", cfg.VIP.Interface)
	for _, network := range slices.Sorted(maps.Keys(cfg.VIP.Networks)) {
		check(fault.VIPLink, "vip.networks."+network, cfg.VIP.Networks[network])
	}
	check(fault.TrackedInterface, "sync.interface", cfg.Sync.Interface)
	for _, t := range cfg.Track {
		if !t.Optional && !t.OwnerOnly {
			check(fault.TrackedInterface, "track", t.Interface)
		}
	}

	addresses := map[string][]netip.Addr{
		"cluster.address": {cfg.Cluster.Address}, "api.listen": {cfg.API.Listen.Addr()}, "api.metrics": {cfg.API.Metrics.Addr()},
	}
	for name, sources := range cfg.Checks.Sources {
		addresses["checks.sources."+name] = sources
	}
	own, err := host.Addresses()
	if err != nil {
		l.unchecked("addresses", err.Error(), "")
		return l
	}
	for _, key := range slices.Sorted(maps.Keys(addresses)) {
		for _, a := range addresses[key] {
			if a.IsValid() && !a.IsUnspecified() && !has(own, a) {
				l.add(fault.NoAddress, key, "no interface of this host has the address %s", a)
			} else if e := host.OtherVRF(a); e != nil && !a.IsLoopback() {
				l.add(fault.NoAddress, key, "%v", e).Remedy = e.Remedy()
			}
		}
	}
	return l
}

func has(own []host.Address, a netip.Addr) bool {
	return a.IsLoopback() || slices.ContainsFunc(own, func(o host.Address) bool { return o.Prefix.Addr() == a.Unmap().WithZone("") })
}

func (e *exam) interfaces(context.Context) findings {
	if e.cfg == nil {
		return withoutConfig()
	}
	return append(Interfaces(*e.cfg), cloudHelpers(os.DirFS("/"), e.cfg.VIP)...)
}

func programsOf(cfg configs.Config) []string {
	programs := map[string]bool{}
	for _, c := range cfg.Commands() {
		programs[c[0]] = true
	}
	return slices.Sorted(maps.Keys(programs))
}

// Programs returns the programs of cfg that cannot start, which for a hook would first show during a failover.
// It adds a note for each hook that looks like a list of commands, and for each doubtful name of a unit.
func Programs(cfg configs.Config) []api.Fault {
	var l findings
	for _, path := range programsOf(cfg) {
		switch info, err := os.Stat(path); {
		case errors.Is(err, fs.ErrPermission):
			l.unchecked(withheld.Program(path), "you may not look at this program", asRoot)
		case err != nil:
			l.add(fault.Hook, withheld.Program(path), "a command's program is missing").Remedy = "correct the path, and write each argument as its own list item"
		case info.IsDir() || info.Mode()&0o111 == 0:
			l.add(fault.Hook, path, "a command's program is not executable").Remedy = "correct the path, or run chmod +x"
		}
	}
	note := func(code fault.Code, found []doubts.Doubt) {
		for _, d := range found {
			f := l.add(code, d.Key, "%s", d.Message)
			f.Severity = api.Note
			f.Remedy = d.Remedy
		}
	}
	note(fault.Hook, doubts.HookLists(cfg.Hooks, isProgram))
	note(fault.UnitUnloadable, doubts.Units(cfg.Track))
	return l
}

// isProgram also judges by the name, because a script may be installed later, or only lack chmod +x.
func isProgram(path string) bool {
	info, err := os.Stat(path)
	if err != nil {
		return doubts.NamedLikeProgram(path)
	}
	return info.Mode().IsRegular() && (info.Mode()&0o111 != 0 || doubts.NamedLikeProgram(path))
}

func (e *exam) hooks(ctx context.Context) findings {
	if e.cfg == nil {
		return withoutConfig()
	}
	l, programs := findings(Programs(*e.cfg)), programsOf(*e.cfg)
	if len(programs) == 0 {
		return l
	}
	checker, err := host.ListenerOf(ctx, e.cfg.Checks.Socket)
	switch {
	case errors.Is(err, fs.ErrPermission):
		l.unchecked("checker", "you may not use its socket "+e.cfg.Checks.Socket, asRoot)
		return l
	case err != nil:
		l.add(fault.NoChecker, "checker", "it runs the configuration's commands, but does not answer at %s", e.cfg.Checks.Socket)
		return l
	}
	root := fmt.Sprintf("/proc/%d/root", checker.Pid)
	if _, err := os.Stat(root + "/"); err != nil {
		l.beyond("checker", "which programs it can see and run, because its process is hidden from doctor", "")
		return l
	}
	for _, path := range programs {
		info, err := os.Stat(path)
		if err != nil {
			continue // see Programs
		}
		owner, _ := info.Sys().(*syscall.Stat_t)
		if _, err := os.Lstat(root + path); errors.Is(err, fs.ErrNotExist) {
			l.add(fault.Hook, path, "the checker's sandbox hides this program").Remedy = "move it to /usr/local/bin or /etc/ipvs-ha, or run: ipvs-ha checker privileges root"
		} else if checker.Uid != 0 && owner != nil && owner.Uid != checker.Uid && info.Mode()&0o111 == 0o100 {
			l.add(fault.Hook, path, "only its owner may run this program, and the checker is another user").Remedy = "run: chmod a+rx " + path
		}
	}
	return l
}
