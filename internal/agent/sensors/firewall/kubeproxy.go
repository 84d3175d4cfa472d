package firewall

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// kubeLink is the interface that kube-proxy creates in IPVS mode.
const kubeLink = "kube-ipvs0"

// kubeTable is the table of kube-proxy in nftables mode.
const kubeTable = "kube-proxy"

// deletedWindow is how long status tells of services that another program has deleted.
const deletedWindow = time.Hour

// kubeWindow is the time in which services must vanish twice. kube-proxy deletes them every 30 s by default; a
// person does so once.
const kubeWindow = 3 * time.Minute

// KubeProxy returns the fault of a kube-proxy that keeps deleting services, or nil.
func (w *Watcher) KubeProxy() *fault.Fault {
	return kubeProxy(w.cfg.Restored(), time.Now(), func() bool { return named(kubeLink).Name != "" })
}

// Clears returns a note if the last look has found a kube-proxy that empties the kernel's table at each start, or nil.
func (w *Watcher) Clears() *fault.Fault {
	return either(w.kubeTable.Load(), &fault.Fault{
		Code:    fault.ServicesDeleted,
		Message: "kube-proxy is in nftables mode on this host, and deletes all IPVS services whenever it starts",
		Remedy:  "drain this director before kube-proxy restarts; ipvs.excludeCIDRs does not help",
	}, nil)
}

// deleted returns the fault of services that another program has deleted lately, or nil.
func (w *Watcher) deleted() *fault.Fault {
	r := w.cfg.Restored()
	if f := w.KubeProxy(); f != nil || time.Since(r.Last) > deletedWindow {
		return f
	}
	f := &fault.Fault{
		Code: fault.ServicesDeleted, Since: r.Last, Remedy: "keep other programs, such as ipvsadm -C, away from the kernel's table",
		Message: fmt.Sprintf("another program deleted services from the kernel, such as %s, and they were down until the agent restored them", r.Service),
	}
	if kube := w.Clears(); kube != nil {
		f.Message, f.Remedy = f.Message+"; "+kube.Message, kube.Remedy
	}
	return f
}

func kubeProxy(r reconcile.Restored, now time.Time, runs func() bool) *fault.Fault {
	if now.Sub(r.Before) > kubeWindow || !runs() {
		return nil
	}
	example := ""
	if a := r.Service.Addr; a.IsValid() {
		example = fmt.Sprintf(", such as %s,", netip.PrefixFrom(a, a.BitLen()))
	}
	return &fault.Fault{
		Code:    fault.KubeProxy,
		Message: fmt.Sprintf("kube-proxy is in IPVS mode on this host, and services keep vanishing from the kernel, such as %s", r.Service),
		Remedy:  fmt.Sprintf("add the addresses of all services%s to ipvs.excludeCIDRs of kube-proxy, also %s/32 for connection sync, and restart it", example, ipvs.NudgeAddress.Addr()),
	}
}
