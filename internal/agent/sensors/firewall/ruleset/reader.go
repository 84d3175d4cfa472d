package ruleset

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Limits of one reading. What lies beyond them is unknown.
const (
	maxListed   = 20_000 // tables, or chains
	maxObjects  = 30_000 // rules and set elements
	maxInOne    = 5_000  // rules of a chain, or elements of a set
	maxRequests = 2_000  // for chains and sets
)

// ownTables begins the names of the agent's tables, which are left out.
const ownTables = "ipvs-ha"

// A Reader reads the ruleset of the network namespace, which needs CAP_NET_ADMIN. The zero value is ready for one
// goroutine at a time.
type Reader struct{ cached[Ruleset] }

// Read returns the ruleset: the same one as before, unless there was a transaction since. It does not start again
// after a transaction, which could go on for ever, so the result may mix old rules and new ones until the next call.
func (r *Reader) Read() (*Ruleset, error) {
	return r.read(func() (*Ruleset, error) { return (&loader{socket: &r.socket}).load() })
}

// cached is something that was read from the ruleset, and holds until the next transaction.
type cached[T any] struct {
	socket     socket
	generation uint32
	last       *T
}

// Close releases the socket.
func (r *cached[T]) Close() { r.socket.close() }

func (r *cached[T]) read(load func() (*T, error)) (*T, error) {
	var generation uint32
	err := r.socket.ask(unix.NFT_MSG_GETGEN, 0, unix.NFPROTO_UNSPEC, nil, func(_ uint8, a attributes) bool {
		generation = a.number(unix.NFTA_GEN_ID)
		return true
	})
	if err == nil && (r.last == nil || generation != r.generation) {
		r.generation = generation
		r.last, err = load()
	}
	if err != nil {
		return nil, fmt.Errorf("read the nftables ruleset: %w", err)
	}
	return r.last, nil
}

// A loader reads the base chains, and what they lead to.
type loader struct {
	socket            *socket
	queue             []*chain
	objects, requests int
}

func (l *loader) load() (*Ruleset, error) {
	r := &Ruleset{}
	if err := l.list(r); err != nil {
		return nil, err
	}
	slices.SortStableFunc(r.bases, func(a, b *chain) int { return cmp.Or(cmp.Compare(a.hook, b.hook), cmp.Compare(a.priority, b.priority)) })
	for i := 0; i < len(l.queue); i++ { // it grows
		l.fill(l.queue[i])
	}
	return r, nil
}

// list reads the tables and the heads of their chains.
func (l *loader) list(r *Ruleset) error {
	type key struct {
		family uint8
		name   string
	}
	tables, listed := map[key]*table{}, 0
	err := l.socket.ask(unix.NFT_MSG_GETTABLE, unix.NLM_F_DUMP, unix.NFPROTO_UNSPEC, nil, func(family uint8, a attributes) bool {
		name := a.text(unix.NFTA_TABLE_NAME)
		if familyNames[family] != "" && !strings.HasPrefix(name, ownTables) && a.number(unix.NFTA_TABLE_FLAGS)&unix.NFT_TABLE_F_DORMANT == 0 {
			tables[key{family, name}] = &table{family: family, name: name, chains: map[string]*chain{}, sets: map[string]*set{}}
			r.tables = append(r.tables, name)
		}
		listed++
		return listed < maxListed
	})
	if err != nil || len(tables) == 0 {
		return err
	}
	return l.socket.ask(unix.NFT_MSG_GETCHAIN, unix.NLM_F_DUMP, unix.NFPROTO_UNSPEC, nil, func(family uint8, a attributes) bool {
		t, hook := tables[key{family, a.text(unix.NFTA_CHAIN_TABLE)}], a.get(unix.NFTA_CHAIN_HOOK)
		const inetIngress = 5
		switch number := hook.number(unix.NFTA_HOOK_HOOKNUM); {
		case t == nil || hook == nil:
		case family == unix.NFPROTO_NETDEV && number == unix.NF_NETDEV_INGRESS, number == inetIngress:
			c := l.chain(t, a.text(unix.NFTA_CHAIN_NAME))
			c.priority = conntrackPriority - 1 // it is like an early chain at prerouting
			c.drops = a.number(unix.NFTA_CHAIN_POLICY) == drop
			r.ingress = append(r.ingress, c)
		case family != unix.NFPROTO_NETDEV && number <= unix.NF_INET_FORWARD:
			c := l.chain(t, a.text(unix.NFTA_CHAIN_NAME))
			c.hook, c.priority = number, int32(hook.number(unix.NFTA_HOOK_PRIORITY))
			c.nat, c.drops = a.text(unix.NFTA_CHAIN_TYPE) == "nat", a.number(unix.NFTA_CHAIN_POLICY) == drop
			r.bases = append(r.bases, c)
		}
		listed++
		return listed < maxListed
	})
}

// chain returns a chain, whose rules are read later.
func (l *loader) chain(t *table, name string) *chain {
	if t.chains[name] == nil {
		t.chains[name] = &chain{table: t, name: name}
		l.queue = append(l.queue, t.chains[name])
	}
	return t.chains[name]
}

// ask is like that of the socket, within the limits.
func (l *loader) ask(kind, flags uint16, t *table, filter attributes, each func(attributes) bool) error {
	if l.requests++; l.requests > maxRequests || l.objects >= maxObjects {
		return errEnough
	}
	return l.socket.ask(kind, flags, t.family, filter, func(_ uint8, a attributes) bool { return each(a) && l.objects < maxObjects })
}

// fill reads the rules of c.
func (l *loader) fill(c *chain) {
	var rules []attributes
	filter := attributes{}.with(unix.NFTA_RULE_TABLE, c.table.name).with(unix.NFTA_RULE_CHAIN, c.name)
	err := l.ask(unix.NFT_MSG_GETRULE, unix.NLM_F_DUMP, c.table, filter, func(a attributes) bool {
		rules = append(rules, a)
		l.objects++
		return len(rules) < maxInOne
	})
	c.complete = err == nil
	for _, a := range rules {
		var r rule
		if handle := a.get(unix.NFTA_RULE_HANDLE); len(handle) == 8 {
			r.handle = binary.BigEndian.Uint64(handle)
		}
		for _, e := range a.get(unix.NFTA_RULE_EXPRESSIONS).all() {
			name, data := e.text(unix.NFTA_EXPR_NAME), e.get(unix.NFTA_EXPR_DATA)
			if r.steps = append(r.steps, l.expression(c.table, name, data)); name == "immediate" {
				r.to = l.verdict(c.table, data.get(unix.NFTA_IMMEDIATE_DATA).get(unix.NFTA_DATA_VERDICT)).to
			}
		}
		c.rules = append(c.rules, r)
	}
}

func (l *loader) verdict(t *table, a attributes) verdict {
	v := verdict{code: int32(a.number(unix.NFTA_VERDICT_CODE))}
	if v.code == unix.NFT_JUMP || v.code == unix.NFT_GOTO {
		v.to = l.chain(t, a.text(unix.NFTA_VERDICT_CHAIN))
	}
	return v
}

// set reads a set or a map.
func (l *loader) set(t *table, name string) *set {
	if s := t.sets[name]; s != nil {
		return s
	}
	var flags uint32
	filter := attributes{}.with(unix.NFTA_SET_TABLE, t.name).with(unix.NFTA_SET_NAME, name) // the same for the elements
	s := &set{family: t.family, name: filter}
	t.sets[name] = s
	err := l.ask(unix.NFT_MSG_GETSET, 0, t, filter, func(a attributes) bool {
		if flags = a.number(unix.NFTA_SET_FLAGS); flags&unix.NFT_SET_CONSTANT == 0 {
			s.keyLen = int(a.number(unix.NFTA_SET_KEY_LEN))
		}
		return true
	})
	if err != nil || flags&(unix.NFT_SET_TIMEOUT|unix.NFT_SET_EVAL) != 0 { // these change without a transaction
		return s
	}
	const keyEnd = 10 // NFTA_SET_ELEM_KEY_END, of a concatenation of intervals
	var elements []element
	err = l.ask(unix.NFT_MSG_GETSETELEM, unix.NLM_F_DUMP, t, filter, func(a attributes) bool {
		for _, e := range a.get(unix.NFTA_SET_ELEM_LIST_ELEMENTS).all() {
			one := element{key: e.value(unix.NFTA_SET_ELEM_KEY), end: e.number(unix.NFTA_SET_ELEM_FLAGS)&unix.NFT_SET_ELEM_INTERVAL_END != 0}
			if one.key == nil || e.get(keyEnd) != nil || len(elements) > 0 && len(one.key) != len(elements[0].key) {
				return false
			}
			one.verdict = l.verdict(t, e.get(unix.NFTA_SET_ELEM_DATA).get(unix.NFTA_DATA_VERDICT))
			elements = append(elements, one)
			l.objects++
		}
		return len(elements) < maxInOne
	})
	if err != nil {
		return s
	}
	slices.SortFunc(elements, func(a, b element) int { // an interval may begin where another ends
		return cmp.Or(bytes.Compare(a.key, b.key), cmp.Compare(is(b.end), is(a.end)))
	})
	s.elements, s.interval, s.known = elements, flags&unix.NFT_SET_INTERVAL != 0, true
	return s
}
