package setup

import (
	"fmt"
	"os"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// nameIPVSAdm names the service of ipvsadm if it is enabled on a director. A harmless one is named only when something has changed.
func (s *Setup) nameIPVSAdm(changed bool) {
	switch service := host.FindIPVSAdmService(os.DirFS("/")); {
	case service == nil, s.IsWitness:
	case service.Remedy != "":
		fmt.Fprintf(s.Warnings, "warning: %s %s; %s\n", host.IPVSAdmUnit, service.Message, service.Remedy)
	case changed:
		fmt.Fprintln(s.Out, host.IPVSAdmUnit, service.Message)
	}
}
