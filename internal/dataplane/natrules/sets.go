package natrules

import (
	"strconv"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"

	"github.com/ipvs-ha/ipvs-ha/internal/model/natsets"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// TableName is the name of the nftables tables, of the families ip and ip6.
const TableName = "ipvs-ha-nat"

// blockSize is the number of ports for which one element can stand.
const blockSize = natsets.BlockSize

// A portSet holds addresses with a protocol and ranges of ports. It consists of two hash sets, because a lookup in a set
// of ranges takes longer with each element. The port comes first, because nft reads a mask only there.
type portSet struct{ single, blocks *nftables.Set }

// A family is the nftables table of IPv4 or IPv6.
type family struct {
	table                *nftables.Table
	from, to, addressLen uint32 // of the addresses in a header
	sets                 []*nftables.Set
	kinds                []portSet // by natsets.Kind
	anchor               anchorSets

	marks   portSet   // port lists, each with its mark
	snat    portSet   // services with SNAT
	sources []portSet // the same, each with its first source address; then those that have a second one, and so on
	direct  portSet   // services that only use droute or tunnel, while any has SNAT
	tracked portSet   // the other services
	shared  portSet   // services with SNAT that have a server's port in common with another

	directPorts *nftables.Set // the single ports in direct: a bitmap, which turns most packets away sooner

	servers *nftables.Set // source address and server
	answers portSet       // source address, and the ports from which its servers answer

	// Beside firewalld, these have the services without SNAT, and their servers with masq.
	requests, replies portSet
	requestMarks      *nftables.Set

	// A rule cannot compare two values, so these have each value twice.
	samePort    *nftables.Set // a server with its port
	sameHost    *nftables.Set // a server, after the address of its list
	sameService *nftables.Set // a service with SNAT that is no list, around its protocol

	// The kernel fills stale, flooded, awaited and missed, and all these expire.
	stale   *nftables.Set // conntrack entries that the Keeper must delete: protocol, client and service
	full    *nftables.Set // protocols that get no new entries
	flooded *nftables.Set // protocols that have exceeded the allowance
	clashes *nftables.Set // see WatchClashes: client and server
	ended   *nftables.Set // see Refuse: protocol, client and service

	// See mayUseShare.
	settled    *nftables.Set // addresses of services
	firstFlows *nftables.Set // servers, each with a count; the kernel fills it

	// These have the client and the service of each translation whose packets IPVS has not taken.
	awaited *nftables.Set // while the sync record may still come
	missed  *nftables.Set // for longer than TCP pauses between two attempts
}

// maxStale bounds the entries that are deleted at a time.
const maxStale = 1024

// maxMissed bounds the connections that wait for their sync record. Further ones get their reset at once.
const maxMissed = 1 << 14

var (
	family4  = newFamily(nftables.TableFamilyIPv4, nftables.TypeIPAddr, 12)
	family6  = newFamily(nftables.TableFamilyIPv6, nftables.TypeIP6Addr, 8)
	families = []*family{family4, family6}
)

func familyOf(f ipvs.Family) *family {
	if f == ipvs.IPv4 {
		return family4
	}
	return family6
}

func newFamily(of nftables.TableFamily, address nftables.SetDatatype, from uint32) *family {
	f := &family{table: &nftables.Table{Name: TableName, Family: of}, from: from, to: from + address.Bytes, addressLen: address.Bytes}
	set := func(name string, key ...nftables.SetDatatype) *nftables.Set {
		s := &nftables.Set{ID: uint32(of)<<8 + uint32(len(f.sets)), Table: f.table, Name: name, KeyType: key[0], KeyByteOrder: binaryutil.BigEndian}
		if len(key) > 1 {
			s.KeyType = nftables.MustConcatSetType(key...)
		}
		f.sets = append(f.sets, s)
		return s
	}
	protocol, port := nftables.TypeInetProto, nftables.TypeInetService
	ports := func(name string) portSet {
		return portSet{set(name, port, protocol, address), set(name+"-blocks", port, protocol, address)}
	}
	mapOf := func(name string, value nftables.SetDatatype) portSet {
		p := ports(name)
		p.single.IsMap, p.single.DataType, p.blocks.IsMap, p.blocks.DataType = true, value, true, value
		return p
	}
	f.marks, f.sources = mapOf("marks", nftables.TypeMark), []portSet{mapOf("sources", address)}
	for n := 2; n <= ipvs.MaxSNATAddresses; n++ {
		f.sources = append(f.sources, mapOf("sources"+strconv.Itoa(n), address))
	}
	f.snat, f.direct, f.tracked, f.answers = ports("translated"), ports("direct"), ports("tracked"), ports("answers")
	f.servers, f.samePort, f.sameHost = set("servers", address, address), set("same-port", address, port, address, port), set("same-host", address, address, address)
	f.sameService = set("same-service", address, port, protocol, address, port)
	f.directPorts = set("direct-ports", port)
	f.stale = filledByKernel(set("stale", protocol, address, port, address, port), maxStale, 5*time.Second)
	f.full = set("full", protocol)
	f.full.HasTimeout = true
	f.flooded = filledByKernel(set("flooded", protocol), 256, 10*time.Second)
	f.awaited = filledByKernel(set("awaited", address, port, address, port), maxMissed, syncd.FlushTime)
	f.missed = filledByKernel(set("missed", address, port, address, port), maxMissed, 3*time.Minute)
	f.shared, f.clashes = ports("shared"), set("clashes", address, port, address, port)
	f.clashes.HasTimeout = true
	f.ended = set("ended", protocol, address, port, address, port)
	f.ended.HasTimeout = true
	f.settled = set("settled", address)
	f.firstFlows = filledByKernel(set("first-flows", address, port), maxFirstFlows, SettleTime)
	f.requests, f.replies, f.requestMarks = ports("requests"), ports("replies"), set("request-marks", nftables.TypeMark)
	f.requestMarks.KeyByteOrder = binaryutil.NativeEndian
	f.kinds = append([]portSet{
		natsets.Marks: f.marks, natsets.Translated: f.snat, natsets.Direct: f.direct, natsets.DirectPorts: {single: f.directPorts},
		natsets.Tracked: f.tracked, natsets.Servers: {single: f.servers}, natsets.Answers: f.answers,
		natsets.SamePort: {single: f.samePort}, natsets.SameHost: {single: f.sameHost},
		natsets.Requests: f.requests, natsets.RequestMarks: {single: f.requestMarks}, natsets.Replies: f.replies,
	}, f.sources...)
	f.anchor = newAnchorSets(f)
	return f
}

func filledByKernel(s *nftables.Set, size uint32, lasting time.Duration) *nftables.Set {
	s.Dynamic, s.HasTimeout = true, true
	s.Size, s.Timeout = size, lasting
	return s
}
