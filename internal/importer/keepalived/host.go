package keepalived

import (
	"bytes"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Host describes the machine on which the import runs. That may be the director whose file is imported, another
// director, or neither.
type Host struct {
	Name      string       // the host name, from which keepalived takes its default --config-id
	Addresses []netip.Addr // of all interfaces; VIPs may be among them
	Config    []byte       // the keepalived.conf that is installed there; nil: none, or unknown
}

// hostID returns the ID that keepalived has without --config-id.
func (h *Host) hostID() string {
	short, _, _ := strings.Cut(h.Name, ".")
	return short
}

// hosts tells the directors' addresses from those of other machines.
type hosts struct {
	sources map[netip.Addr]string // of the file's host, each with how that is known
	peers   map[netip.Addr]bool   // in unicast_peer of any instance

	here      []netip.Addr // of the machine that runs the import, without VIPs
	installed bool         // that machine has the imported file as its keepalived.conf
	otherFile bool         // it has another keepalived.conf, or --config-id names another host
}

func newHosts(o Options, data []byte) hosts {
	h := hosts{sources: map[netip.Addr]string{}, peers: map[netip.Addr]bool{}}
	if o.Host == nil {
		return h
	}
	for _, a := range o.Host.Addresses {
		if a = a.Unmap().WithZone(""); a.IsGlobalUnicast() {
			h.here = append(h.here, a)
		}
	}
	otherID := o.ID != "" && o.ID != o.Host.hostID() && o.ID != o.Host.Name
	h.installed = !otherID && sameText(o.Host.Config, data)
	h.otherFile = otherID || o.Host.Config != nil && !h.installed
	if o.Pair != nil { // the operator says that the file is this host's
		h.installed, h.otherFile = true, false
	}
	return h
}

// sameText reports whether two files differ at most in what an editor changes: the encoding, line ends and indentation.
func sameText(a, b []byte) bool {
	const space = " \t\r\n"
	bare := func(file []byte) []byte {
		text, _ := textfile.Decode(file) // what is not text differs from the imported file
		return slices.DeleteFunc(slices.Clone(text), func(c byte) bool { return strings.IndexByte(space, c) >= 0 })
	}
	return bytes.Equal(bare(a), bare(b))
}

// add records the addresses that an instance knows. own may be empty.
func (h *hosts) add(own, why string, peers []string) {
	if own != "" {
		h.sources[netip.MustParseAddr(own)] = why
	}
	for _, peer := range peers {
		h.peers[netip.MustParseAddr(peer)] = true
	}
}

// forgetVIPs removes the VIPs from the machine's addresses. Each director has them at times, and so do real servers.
func (c *converter) forgetVIPs() {
	c.hosts.here = slices.DeleteFunc(c.hosts.here, c.isVIP)
}

// ownPeer returns the one of peers that is the file's own host, or "". People give all hosts the same list. A list of one
// is no such list: if that address is on this machine, the file is the other director's.
func (c *converter) ownPeer(peers []string) string {
	own := slices.DeleteFunc(slices.Clone(peers), func(peer string) bool {
		return !slices.Contains(c.hosts.here, netip.MustParseAddr(peer))
	})
	elsewhere := c.hosts.otherFile || len(c.hosts.sources) > 0 && !c.hosts.hasSource()
	if len(peers) < 2 || len(own) != 1 || elsewhere || len(c.ids) > 0 && c.id == "" {
		return ""
	}
	return own[0]
}

func (h *hosts) hasSource() bool {
	return slices.ContainsFunc(h.here, func(a netip.Addr) bool { return h.sources[a] != "" })
}

func (h *hosts) hasPeer() bool {
	return slices.ContainsFunc(h.here, func(a netip.Addr) bool { return h.peers[a] })
}

// onOwnHost reports whether the import is known to run on the host of the file.
func (h *hosts) onOwnHost() bool {
	return h.hasSource() || h.installed && len(h.sources) == 0 && !h.hasPeer()
}

// maybeOnOwnHost reports whether nothing says that the file is another host's.
func (h *hosts) maybeOnOwnHost() bool {
	return h.onOwnHost() || !h.otherFile && len(h.sources) == 0 && !h.hasPeer()
}

// isDirector reports whether a real server with that address is a director, and whether only the machine's addresses say so.
func (h *hosts) isDirector(a netip.Addr) (is, byMachine bool) {
	if h.sources[a] != "" || h.peers[a] {
		return true, false
	}
	is = slices.Contains(h.here, a) && (len(h.sources) == 0 || h.hasSource() || h.hasPeer())
	return is, is
}

// noteDirectors notes the real servers that are directors, except in the services that are to be deleted.
func (c *converter) noteDirectors(unwanted map[ipvs.ServiceKey]bool) {
	for _, d := range c.directorServers {
		if !unwanted[d.service] {
			c.notes.add(Todo, d.Line, d.Keyword(), "%s", d.advice)
		}
	}
}

// A directorServer is a real server that is a director too.
type directorServer struct {
	*statement
	service ipvs.ServiceKey
	advice  string
}
