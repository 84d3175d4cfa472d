package api

import (
	"fmt"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

// ServerAddress reads ADDRESS, which gets the port 0, or ADDRESS:PORT. It reports false for any other text, which is a name.
func ServerAddress(text string) (netip.AddrPort, bool) {
	if addr, err := typed.Addr(text); err == nil {
		return netip.AddrPortFrom(addr, 0), true
	}
	server, err := typed.AddrPort(text)
	return server, err == nil
}

// FindMachine returns the machine that text names by ADDRESS, by ADDRESS:PORT or by its name.
func FindMachine(v machine.View, text string) (machine.Machine, error) {
	server, isAddress := ServerAddress(text)
	if !isAddress {
		return v.Named(text)
	}

	m := machine.Machine{Servers: machine.Servers{server}}
	if len(v.ServicesOf(m)) == 0 {
		return m, fmt.Errorf("no service has the server %s; see: ipvs-ha server list", text)
	}
	return m, nil
}
