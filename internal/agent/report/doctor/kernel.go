package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/hostneeds"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

const (
	withTable   = "name it with -f FILE, or run doctor again when the agent runs"
	hiddenAgent = "the agent's process is hidden from doctor"
	inContainer = "run doctor in the agent's container"
)

// capabilitiesOf returns a set of capabilities of a process, such as CapEff.
func capabilitiesOf(process, set string) (uint64, error) {
	status, err := os.ReadFile("/proc/" + process + "/status")
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(status), "\n"+set+":\t")
	value, _, _ := strings.Cut(rest, "\n")
	return strconv.ParseUint(value, 16, 64)
}

// may reports whether doctor has a capability.
func may(capability uint) bool {
	have, _ := capabilitiesOf("self", "CapEff")
	return have&(1<<capability) != 0
}

// agentProcess returns the id of the agent's process, or 0 if doctor cannot see it.
func (e *exam) agentProcess(ctx context.Context) int32 {
	agent, err := host.ListenerOf(ctx, e.Socket)
	if errors.Is(err, fs.ErrPermission) {
		agent, err = host.ListenerOf(ctx, api.ReadSocket(e.Socket))
	}
	if err != nil {
		return 0
	}
	return agent.Pid
}

func (e *exam) capabilities(ctx context.Context) (l findings) {
	process, set, who := "self", "CapBnd", "no program that starts here can get"
	if e.status != nil {
		pid := e.agentProcess(ctx)
		if pid == 0 {
			l.beyond("", hiddenAgent, inContainer)
			return l
		}
		process, set, who = fmt.Sprint(pid), "CapEff", "the agent lacks"
	}
	have, err := capabilitiesOf(process, set)
	if err != nil {
		l.unchecked("", err.Error(), asRoot)
		return l
	}
	if have&(1<<unix.CAP_NET_ADMIN) == 0 {
		l.add(fault.Capability, "", "%s CAP_NET_ADMIN, which IPVS, the VIPs and the fence need", who)
	}
	if have&(1<<unix.CAP_NET_RAW) == 0 {
		l.add(fault.Capability, "", "%s CAP_NET_RAW, which announcements, heartbeats and connection sync need", who)
	}
	return l
}

// moduleState and these states are those of package hostneeds.
var moduleState = hostneeds.Module

const (
	absent    = hostneeds.Absent
	installed = hostneeds.Installed
)

func hasIPVS() bool {
	_, err := os.Stat("/proc/net/ip_vs")
	return !errors.Is(err, fs.ErrNotExist)
}

func (e *exam) modules(context.Context) (l findings) {
	services := e.table != nil && e.table.Len() > 0
	switch {
	case e.table != nil && !services && len(e.table.AllVIPs()) > 0: // VIPs alone need no module
		return nil
	case host.Unprivileged():
		if e.says(fault.Kernel) || e.says(fault.NoIPVS) {
			return nil
		}
		f := l.add(fault.NoIPVS, "", "the kernel allows IPVS only in the initial user namespace")
		if f.Remedy = fault.LeaveContainer; !services {
			f.Severity, f.Message, f.Remedy = api.Note, f.Message+"; services need it, VIPs alone do not", ""
		}
		return l
	case !hasIPVS():
		f := l.add(fault.NoIPVS, "", "ip_vs is not loaded")
		f.Remedy = "run modprobe ip_vs, and add ip_vs to a file in /etc/modules-load.d"
		if moduleState("ip_vs") == absent {
			f.Message, f.Remedy = "this kernel has no ip_vs", "install the kernel's extra modules, or another kernel"
		}
		if !services {
			f.Severity, f.Message = api.Note, f.Message+"; services need it, VIPs alone do not"
		}
	}
	return l
}

func (e *exam) sysctls(context.Context) (l findings) {
	if e.table == nil {
		l.beyond("", "the table decides which ones are needed", withTable)
		return l
	}
	if e.cfg != nil && !e.cfg.Reconcile.Sysctls && hasIPVS() { // otherwise the agent sets them, or says why not
		wanted := reconcile.Desired{Table: *e.table}
		for _, untuned := range wanted.Untuned(reconcile.HostSysctls{}) {
			f := l.add(untuned.Code, untuned.Object, "reconcile.sysctls is off, and so %s", untuned.Message)
			f.Severity, f.Remedy = api.Note, untuned.Remedy
		}
	}
	return l
}

func (e *exam) fence(context.Context) (l findings) {
	want := configs.AutoFence
	if e.cfg != nil {
		if want = e.cfg.VIP.Fence; e.cfg.VIP.Interface == "" {
			return nil
		}
	}
	note := func(remedy, format string, args ...any) {
		f := l.add(fault.VIPFence, "", format, args...)
		f.Severity, f.Remedy = api.Note, remedy
	}
	const forBPF = "remove that cause, and restart the agent; or set vip.fence: nft"
	switch own := e.own(); {
	case want == configs.Off:
		note("remove vip.fence from the configuration", "vip.fence is off: two directors may accept packets to a VIP for a few seconds")
	case own != nil && own.FenceKind != "" && (own.VIPCount+e.status.VIPCount > 0 || slices.ContainsFunc(e.status.Groups, func(g api.GroupSummary) bool { return g.OneOwner })): // the agent has chosen one, and reports its faults
		if want == configs.AutoFence && own.FenceKind == string(vip.NFT) && own.Fence != string(vip.FenceUnknown) {
			note(forBPF, "the agent uses the nftables fence: %s", own.FenceReason)
		}
	case !may(unix.CAP_NET_ADMIN):
		l.unchecked("", "trying a fence needs CAP_NET_ADMIN", asRoot)
	default:
		var withoutBPF, withoutNFT error
		if want != configs.NFT {
			if withoutBPF = vip.BPF.Try(); withoutBPF == nil {
				return nil
			}
		}
		if want != configs.BPF && moduleState("nf_tables") != installed { // to ask would load it
			withoutNFT = vip.NFT.Try()
		}
		switch {
		case want == configs.BPF:
			l.add(fault.VIPFence, "", "the BPF fence does not work here: %v", withoutBPF).Remedy = forBPF
		case withoutNFT != nil:
			l.add(fault.VIPFence, "", "the nftables fence does not work here: %v", withoutNFT).Remedy = "use a kernel with nf_tables"
		case withoutBPF != nil:
			note(forBPF, "the agent will try the nftables fence, because BPF does not work here: %v", withoutBPF)
		}
	}
	return l
}
