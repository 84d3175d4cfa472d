package ipvsadm

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Kernel is what the lists read. *kernel.Client implements it.
type Kernel interface {
	Info(ctx context.Context) (ipvs.Info, error)
	Services(ctx context.Context) ([]ipvs.ServiceEntry, error)
	Service(ctx context.Context, key ipvs.ServiceKey) (ipvs.ServiceEntry, error)
	Destinations(ctx context.Context, key ipvs.ServiceKey) ([]ipvs.DestinationEntry, error)
	Timeouts(ctx context.Context) (ipvs.Timeouts, error)
	Daemons(ctx context.Context) ([]ipvs.Daemon, error)
}

// List writes what ipvsadm prints for c, whose verb is List or Save, byte for byte. There are two
// exceptions: ipvsadm counts the connections and packets of real servers in 32 bits, List in 64; and
// List leaves out the service of ipvs.NudgeAddress and its connections, which no script expects.
//
// The error is an *Error if the service does not exist.
func (c *Command) List(ctx context.Context, w io.Writer, k Kernel, names Names) error {
	l := &lister{Writer: bufio.NewWriter(w), ctx: ctx, kernel: k, names: names, format: c.Format}
	var err error
	switch {
	case c.Verb == Save:
		err = l.all(l.saved)
	case c.Format.Connections:
		err = l.connections()
	case c.Service.Key != ipvs.ServiceKey{}:
		err = l.one(c.Service.Key)
	case c.Format.Timeouts:
		err = l.timeouts()
	case c.Format.Daemons:
		err = l.daemons()
	default:
		var info ipvs.Info
		if info, err = k.Info(ctx); err == nil {
			v := info.Version
			fmt.Fprintf(l, "IP Virtual Server version %d.%d.%d (size=%d)\n%s", v>>16&0xff, v>>8&0xff, v&0xff, info.ConnTableSize, l.title())
			err = l.all(l.service)
		}
	}
	if flushed := l.Flush(); err == nil && flushed != nil {
		err = fmt.Errorf("write the list: %w", flushed)
	}
	return err
}

// lister writes one list.
type lister struct {
	*bufio.Writer
	ctx    context.Context
	kernel Kernel
	names  Names
	format Format
}

// all writes all services, each with write.
func (l *lister) all(write func(ipvs.ServiceEntry, []ipvs.DestinationEntry)) error {
	services, err := l.kernel.Services(l.ctx)
	if err != nil {
		return err
	}
	if !l.format.NoSort {
		mergeSort(services, func(a, b ipvs.ServiceEntry) int32 { return compareServices(a.Key, b.Key) })
	}
	for _, s := range services {
		if s.Key == ipvs.ServiceAt(ipvs.TCP, ipvs.NudgeAddress) {
			continue
		}
		err := l.with(s, write)
		if errors.Is(err, os.ErrNotExist) { // deleted since
			err = nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *lister) one(key ipvs.ServiceKey) error {
	s, err := l.kernel.Service(l.ctx, key)
	if errors.Is(err, os.ErrNotExist) {
		return &Error{Text: "No such service", Status: StatusList}
	}
	if err != nil {
		return err
	}
	l.WriteString(l.title())
	return l.with(s, l.service)
}

func (l *lister) with(s ipvs.ServiceEntry, write func(ipvs.ServiceEntry, []ipvs.DestinationEntry)) error {
	servers, err := l.kernel.Destinations(l.ctx, s.Key)
	if err != nil {
		return err
	}
	if !l.format.NoSort {
		mergeSort(servers, func(a, b ipvs.DestinationEntry) int32 { return compareAddrPorts(a.Addr, b.Addr) })
	}
	write(s, servers)
	return nil
}

func (l *lister) timeouts() error {
	t, err := l.kernel.Timeouts(l.ctx)
	if err == nil {
		fmt.Fprintf(l, "Timeout (tcp tcpfin udp): %d %d %d\n", uint32(t.TCP), uint32(t.TCPFin), uint32(t.UDP))
	}
	return err
}

func (l *lister) daemons() error {
	daemons, err := l.kernel.Daemons(l.ctx)
	for _, d := range daemons {
		fmt.Fprintf(l, "%s sync daemon (mcast=%s, syncid=%d", d.State, d.Interface, d.SyncID)
		if d.MaxLen != 0 {
			fmt.Fprintf(l, ", maxlen=%d", d.MaxLen)
		}
		if d.Group.IsValid() {
			fmt.Fprintf(l, ", group=%s", addrText(d.Group))
		}
		if d.Port != 0 {
			fmt.Fprintf(l, ", port=%d", d.Port)
		}
		if d.TTL != 0 {
			fmt.Fprintf(l, ", ttl=%d", d.TTL)
		}
		l.WriteString(")\n")
	}
	return err
}

// maxAddress is the length in bytes at which ipvsadm truncates an address and port.
const maxAddress = 59

// address returns an address and a port, as names or numbers. IPv6 addresses are in brackets, even
// as names.
func (l *lister) address(a netip.AddrPort, p ipvs.Protocol) string {
	host, port := addrText(a.Addr()), fmt.Sprint(a.Port())
	if !l.format.Numeric {
		if name, ok := l.names.Host(a.Addr()); ok {
			host = name
		}
		if name, ok := l.names.Service(a.Port(), p); ok {
			port = name
		}
	}
	if a.Addr().Is6() {
		host = "[" + host + "]"
	}
	return cut(host+":"+port, maxAddress)
}

func cut(text string, limit int) string { return text[:min(len(text), limit)] }

// addrText returns a as inet_ntop(3) does, which writes addresses like ::10.9.0.1 in this form.
func addrText(a netip.Addr) string {
	if a.Is6() {
		b := a.As16()
		if [12]byte(b[:12]) == [12]byte{} && (b[12] != 0 || b[13] != 0) {
			return "::" + netip.AddrFrom4([4]byte(b[12:])).String()
		}
	}
	return a.String()
}
