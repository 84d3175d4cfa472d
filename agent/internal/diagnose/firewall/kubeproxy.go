package firewall

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/reconcile"
)

// kubeLink is the interface that kube-proxy creates in IPVS mode.
const kubeLink = "kube-ipvs0"

// kubeWindow is the time in which services must vanish twice. kube-proxy deletes them every 30 s by default; a
// person does so once.
const kubeWindow = 3 * time.Minute

// KubeProxy returns the fault of a kube-proxy that deletes services, or nil.
func (w *Watcher) KubeProxy() *fault.Fault {
	return kubeProxy(w.cfg.Restored(), time.Now(), func() bool { return named(kubeLink).Name != "" })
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
