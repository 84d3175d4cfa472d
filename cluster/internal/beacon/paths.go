package beacon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/pair"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// Message is a beacon with its sender.
type Message struct {
	pair.Beacon
	From      string        // the node's id; Send sets it
	ClusterID string        // may be ""
	FormerID  string        // the cluster's id before its last recovery; may be ""
	Alone     slot.Set      // what the sender serves without a majority lease
	Address   string        // of the sender's cluster port; Drain sets it
	Arrived   time.Duration // when the cluster port has read it; 0: only a frame has come, at an unknown time
	Details   pair.Details
	Shares    pair.Shares // sent only with Details
}

// Sender returns what m says about its sender.
func (m *Message) Sender() pair.Sender {
	return pair.Sender{ID: m.From, Address: m.Address, Cluster: m.ClusterID, FormerID: m.FormerID, Details: m.Details}
}

// Port is the UDP socket of the cluster port. *peer.Datagrams implements it.
type Port interface {
	OnBeacon(receive func(datagram []byte))
	DrainBeacons()
	Flush()
	SendBeacon(to netip.AddrPort, datagram []byte) error
}

// Config describes one director of a pair.
type Config struct {
	Cluster    string         // the name
	Keys       [][]byte       // the first is for sending, and all are for receiving; nil without a secret
	Self       string         // the node's id
	Run        uint64         // the id of the run in this node's Details
	Address    netip.AddrPort // of Port
	DataDir    string
	Interfaces []string // of the VIPs
	// AskNeighbors lets a neighbour stand in for the gateway, if none of the interfaces has one.
	AskNeighbors bool
	InCloud      bool             // the network answers for the VIPs, whichever director serves
	ARP          *arplimit.Budget // for the questions; nil: no limit
	Port         Port
	Logger       *slog.Logger
	Now          func() time.Duration                           // for Message.Arrived; may be nil
	Await        func(ctx context.Context, limit time.Duration) // lets tests with a fake clock replace the wait for a changed interface
}

// Paths sends and receives beacons. One goroutine calls Drain, Send, AskGateway, Overhear, Probe and SetPeer, none of
// which waits. Any may call Link and Status. Times are durations since boot.
type Paths struct {
	cfg     Config
	address string // cfg.Address
	first   uint64
	file    *numberFile
	host    *scanner
	closing sync.Once

	mu                          sync.Mutex // never held while something waits
	now                         time.Duration
	codec                       *codec
	buffer                      []byte
	frames, arp, advertisements socket
	links                       []*link
	lookout                     lookout
	number                      uint64 // the last one sent
	senders                     senders
	peerAddress                 netip.AddrPort
	peerText                    string        // the same
	answersRead                 time.Duration // see readAnswers
	answered                    bool          // for the next Drain
	read                        int           // packets since the last Drain began
	peer                        *sender       // nil: not heard yet
	portErr                     error         // of the last beacon
	wrongSecret                 time.Duration
	lacksAddress                bool // this host has lost cfg.Address
}

// Open opens the sockets in the network namespace of the calling thread, and reads and writes its file. A missing
// interface, gateway or capability is no error, but a path that does not work.
func Open(cfg Config) (*Paths, error) {
	if cfg.Self == "" || len(cfg.Self) > maxText || cfg.Port == nil || cfg.DataDir == "" {
		return nil, errors.New("open the paths for heartbeats: a node id, a port and a data directory are required")
	}
	cfg.Logger, cfg.Address = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)), plain(cfg.Address)
	h, err := openScanner(slices.Clone(cfg.Interfaces), cfg.Address.Addr().WithZone(""), cfg.Await)
	if err != nil {
		return nil, fmt.Errorf("follow the interfaces for heartbeats: %w", err)
	}
	h.withNeighbours = cfg.AskNeighbors
	p := &Paths{
		cfg: cfg, address: cfg.Address.String(), host: h, file: &numberFile{path: filepath.Join(cfg.DataDir, fileName), log: cfg.Logger},
		codec: newCodec(cfg.Cluster, cfg.Keys), buffer: make([]byte, maxBeacon), senders: senders{byID: map[string]*sender{}},
		now: never, wrongSecret: never,
	}
	stored := p.file.load()
	p.first = max(stored.Reserved, uint64(max(time.Now().UnixNano(), 1)))
	p.number = p.first - 1
	for id, number := range stored.Heard {
		p.senders.get(id, number, nil)
	}
	p.file.save(p.numbers)
	p.frames, p.arp, p.advertisements = openFrames(p.codec.prefix), openARP(), openAdvertisements()
	for i, name := range cfg.Interfaces {
		p.links = append(p.links, &link{
			device: device{problem: notRead},
			name:   name, slot: uint8(i), out: openSender(), budget: cfg.ARP, since: never, router: newRouter(),
		})
	}
	_ = p.scan() // Run tries again
	cfg.Port.OnBeacon(func(datagram []byte) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.receive(datagram, false, noSlot)
	})
	return p, nil
}

func plain(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()) }

// Run follows interfaces and routes, and keeps the file current. It returns nil when ctx ends.
func (p *Paths) Run(ctx context.Context) error {
	var saver sync.WaitGroup
	defer saver.Wait()
	saver.Go(func() {
		for notify.Sleep(ctx, saveInterval) {
			p.file.save(p.numbers)
		}
	})
	p.host.follow(ctx, p.cfg.Logger, p.scan)
	return nil
}

func (p *Paths) scan() error {
	devices, err := p.host.scan()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lacksAddress = p.host.lacksOwn
	for i, d := range devices {
		p.links[i].update(d)
	}
	p.host.searching.Store(slices.ContainsFunc(p.links, (*link).lacksStandIn))
	return err
}

func (p *Paths) numbers() numbers {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := numbers{Reserved: p.number + reserve, Heard: map[string]uint64{}}
	for id, s := range p.senders.byID {
		n.Heard[id] = s.highest
	}
	return n
}

// Close writes the file and closes the sockets. Call it after Run has returned.
func (p *Paths) Close() {
	p.closing.Do(func() {
		p.cfg.Port.OnBeacon(nil)
		p.mu.Lock()
		sockets := []socket{p.frames.detach(), p.arp.detach(), p.advertisements.detach()}
		for _, l := range p.links {
			sockets = append(sockets, l.out.detach())
		}
		p.lookout.follow(netip.AddrPort{})
		p.mu.Unlock()
		var all sync.WaitGroup
		for _, s := range sockets {
			all.Go(s.close)
		}
		p.host.close()
		p.file.save(p.numbers)
		all.Wait()
		p.lookout.closing.Wait()
	})
}

// FirstNumber returns a number above all that earlier runs have sent.
func (p *Paths) FirstNumber() uint64 { return p.first }

// SetPeer sets the address of the peer's cluster port. Without one, only frames are sent.
func (p *Paths) SetPeer(address netip.AddrPort) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if address = plain(address); address != p.peerAddress {
		p.peerAddress, p.peerText, p.peer, p.portErr = address, address.String(), nil, nil
	}
}

// Link reports whether some VIP interface is up and has a carrier, and whether one has a gateway or a stand-in.
func (p *Paths) Link() pair.Link {
	p.mu.Lock()
	defer p.mu.Unlock()
	return pair.Link{
		Unplugged: !slices.ContainsFunc(p.links, func(l *link) bool { return l.carrier }),
		NoGateway: !slices.ContainsFunc(p.links, (*link).hasGateway),
		StandIn:   slices.ContainsFunc(p.links, (*link).hasStandIn),
	}
}
