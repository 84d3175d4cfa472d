package portcheck

import (
	"encoding/json"
	"net"
	"net/netip"
	"strconv"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
)

// connected returns the two ends of a TCP connection on the loopback interface.
func connected(t *testing.T) (listener net.Listener, near, far net.Conn) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err == nil {
		near, err = net.Dial("tcp", listener.Addr().String())
	}
	if err == nil {
		far, err = listener.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close(); near.Close(); far.Close() })
	return listener, near, far
}

func TestHostKnocksOnlyAtTheVisitor(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	for _, own := range []bool{true, false} {
		listener, near, far := connected(t)
		listener.Close()
		claimed, want := listener.Addr(), Refused
		if !own {
			claimed, want = other.Addr(), Unknown
		}
		h := &Host{Address: netip.MustParseAddrPort("127.0.0.1:1")}
		go h.Serve(t.Context(), far, peer.Preface{Address: claimed.String()})
		var a answer
		if err = json.NewEncoder(near).Encode(question{Knock: "token"}); err == nil {
			err = json.NewDecoder(near).Decode(&a)
		}
		if err != nil || a.Knocked[ClusterTCP] != want {
			t.Errorf("a visitor that claims %s: %q, %v; want %q", claimed, a.Knocked, err, want)
		}
	}
}

func TestClocks(t *testing.T) {
	before := time.Unix(1000, 0)
	for there, want := range map[time.Duration]time.Duration{-5 * time.Second: -5 * time.Second, time.Second: 0, 8 * time.Second: 5 * time.Second} {
		if got := ahead(before, before.Add(there), before.Add(3*time.Second)); got != want {
			t.Errorf("a reading at %s of a 3 s exchange: %s ahead, want %s", there, got, want)
		}
	}
}

func TestSearchFindsTheMTU(t *testing.T) {
	for _, want := range []MTU{{1500, 1500}, {1500, 1499}, {1500, 1280}, {1500, 576}, {9000, 1500}, {9000, 8999}, {}} {
		for _, lostRounds := range []int{0, 1, 2} { // of each three
			h, rounds := &Host{}, 0
			got := search(func() int { return max(want.Route, 1500) }, func(sizes []int, _ bool) (int, error) {
				for _, size := range sizes {
					if packet := probe("token", size, netip.IPv6Loopback()); 48+len(packet) <= want.Passes && rounds%3 >= lostRounds {
						h.Note(packet[:maxToken+1])
					}
				}
				rounds++
				return h.seen("token").Largest, nil
			})
			if got != want {
				t.Errorf("with %d of 3 rounds lost: got %+v, want %+v", lostRounds, got, want)
			}
		}
	}
}

func TestTokensAreLimited(t *testing.T) {
	h := &Host{}
	h.Note([]byte(datagram("first", GossipUDP)))
	if got := h.seen("first").Seen; got != (Ports{GossipUDP: Open}) {
		t.Errorf("seen: %q", got)
	}
	for i := range maxTokens {
		h.Note([]byte(datagram(strconv.Itoa(i), ClusterUDP)))
	}
	if h.seen("first").Seen != (Ports{}) || len(h.tokens) != maxTokens {
		t.Errorf("%d tokens are kept", len(h.tokens))
	}
}
