package ruleset

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

// A Fate is what happens to a packet.
type Fate int

// The fates.
const (
	Accepted Fate = iota
	Dropped       // or rejected, for certain
	Unclear       // a rule may drop it
	Diverted      // a rule may rewrite it or send it elsewhere, or not all rules are known
)

// A Judgement is what a Ruleset does with a packet.
type Judgement struct {
	Fate  Fate
	Place Place // unless Accepted
	State State // of the packet in the end
	Work  int   // rules and set elements that were looked at
}

// A Place is a rule, or the end of a chain.
type Place struct {
	Family, Table string
	Base          string // the chain at the hook
	Chain         string
	Handle        uint64 // 0: the end of the chain
	table         *table
}

// Reaches reports whether rules of the place's table lead to a chain of that name.
func (p Place) Reaches(name string) bool {
	return p.table != nil && p.table.chains[name] != nil
}

// IsEmpty reports whether rules of the place's table lead to a chain of that name, which has no rules.
func (p Place) IsEmpty(name string) bool {
	return p.Reaches(name) && len(p.table.chains[name].rules) == 0
}

// IsLast reports whether the place is the last rule of its chain.
func (p Place) IsLast() bool {
	if p.Handle == 0 {
		return false
	}
	rules := p.table.chains[p.Chain].rules
	return rules[len(rules)-1].handle == p.Handle
}

// UsesXTables reports whether the place's table has an extension of iptables, and so the host has the modules for those.
func (p Place) UsesXTables() bool { return p.table != nil && p.table.xtables }

// Earlier returns the chains to which the rules before the place jump, the nearest first.
func (p Place) Earlier() (names []string) {
	if p.table == nil {
		return nil
	}
	for _, r := range p.table.chains[p.Chain].rules {
		if r.handle == p.Handle {
			break
		}
		if r.to != nil {
			names = append(names, r.to.name)
		}
	}
	slices.Reverse(names)
	return names
}

func (p Place) String() string {
	chain := fmt.Sprintf("chain %s of table %s %s", p.Chain, p.Family, p.Table)
	if p.Handle == 0 {
		return chain
	}
	return fmt.Sprintf("nft handle %d in %s", p.Handle, chain) // not the rule's number in iptables
}

const (
	maxWork  = 100_000 // for one packet
	maxDepth = 32      // of jumps and gotos

	conntrackPriority = -200
	requestPriority   = 99  // of IPVS at the input hook
	replyPriority     = 100 // of IPVS at the forward hook
)

// ends is the set of ways in which a packet may leave a chain.
type ends uint8

const (
	accepts ends = 1 << iota
	drops
	diverts
	returns
)

// A walk is the way of one packet through the rules.
type walk struct {
	Packet
	network, transport bits
	base               *chain
	work               int
	dropped, diverted  Place // the last rule that may do so
	translations       []Translation
	marks              []uint32 // that rules name, and may give the packet
	source             screening
	socket             *socket // nil: sets are what they were when they were read

	// Of the current rule.
	registers bits
	sure      bool      // the packet gets to the current step for certain
	verdicts  []verdict // those that the rule may give
	target    Translation
}

func newWalk(p Packet) *walk {
	w := &walk{Packet: p}
	w.network, w.transport = p.headers()
	return w
}

// Judge says what r does with p.
func (r *Ruleset) Judge(p Packet) Judgement {
	w := newWalk(p)
	var j Judgement
	for _, base := range r.bases {
		if !w.meets(base) {
			continue
		}
		w.base = base
		// The agent's own rules, which are not read, turn a service's invalid packets into untracked ones for firewalld.
		exempt := base.table.name == "firewalld" && base.hook != unix.NF_INET_PRE_ROUTING
		if exempt && w.State == Invalid {
			w.State = Untracked
		}
		e := w.chain(base, true, 0)
		if e&returns != 0 && base.drops {
			e, w.dropped = e&^returns|drops, w.place(base, 0)
		}
		switch {
		case e&diverts != 0:
			return Judgement{Fate: Diverted, Place: w.diverted, Work: w.work}
		case e == drops && (!base.nat || w.State == New):
			return Judgement{Fate: Dropped, Place: w.dropped, State: w.State, Work: w.work}
		case e&drops != 0:
			j.Fate, j.Place = Unclear, w.dropped
		}
	}
	j.State, j.Work = w.State, w.work
	return j
}

// meets reports whether the packet may pass a base chain.
func (w *walk) meets(c *chain) bool {
	switch {
	case !c.table.sees(w.family()), c.nat && w.State != New && w.State != 0:
		return false
	case c.hook == unix.NF_INET_LOCAL_IN:
		return w.Way == ToProgram || w.Way == ToIPVS && c.priority < requestPriority
	case c.hook == unix.NF_INET_FORWARD:
		return w.Way == Through && c.priority < replyPriority
	}
	return true
}

func (w *walk) place(c *chain, handle uint64) Place {
	return Place{Family: familyNames[c.table.family], Table: c.table.name, Base: w.base.name, Chain: c.name, Handle: handle, table: c.table}
}

// chain walks through c. sure says whether the packet gets there for certain.
func (w *walk) chain(c *chain, sure bool, depth int) (all ends) {
	reads, chance := w.source.reads, w.source.chance // of the rule that leads here
	defer func() { w.source.reads, w.source.chance = reads, chance }()
	for _, r := range c.rules {
		if w.work++; w.work > maxWork || depth > maxDepth {
			return all | w.givesUp(c)
		}
		w.source.reads = reads
		matches, verdicts := w.rule(r, sure && all == 0)
		w.source.chance = chance || matches != yes
		e, goesOn := ends(0), matches != yes || len(verdicts) == 0
		certain := sure && all == 0 && matches == yes && len(verdicts) == 1
		for _, v := range verdicts {
			switch w.source.note(v.code); v.code {
			case accept:
				e |= accepts
			case drop:
				e, w.dropped = e|drops, w.place(c, r.handle)
			case unix.NFT_RETURN:
				e |= returns
			case unix.NFT_CONTINUE, unix.NFT_BREAK:
				goesOn = true
			case unix.NFT_GOTO:
				e |= w.chain(v.to, certain, depth+1)
			case unix.NFT_JUMP:
				inner := w.chain(v.to, certain, depth+1)
				e, goesOn = e|inner&^returns, goesOn || inner&returns != 0
			case translate:
				w.target.Place = w.place(c, r.handle)
				w.translations = append(w.translations, w.target)
				fallthrough
			default:
				e, w.diverted = e|diverts, w.place(c, r.handle)
			}
		}
		if all |= e; !goesOn {
			return all
		}
	}
	if !c.complete {
		return all | w.givesUp(c)
	}
	return all | returns
}

// givesUp ends the walk through a chain whose other rules are unknown. They may be a long list of bans.
func (w *walk) givesUp(c *chain) ends {
	w.diverted = w.place(c, 0)
	w.source.bans = true
	return diverts
}

// rule says whether r matches, and which verdicts it may give.
func (w *walk) rule(r rule, sure bool) (truth, []verdict) {
	matches := yes
	w.verdicts = nil
	for _, s := range r.steps {
		w.sure = sure && matches == yes
		if matches = min(matches, s(w)); matches == no || w.verdicts != nil {
			break
		}
	}
	return matches, w.verdicts
}

// state returns what conntrack says in the current chain.
func (w *walk) state() State {
	if w.base.hook == unix.NF_INET_PRE_ROUTING && w.base.priority <= conntrackPriority && w.State != Untracked {
		return 0
	}
	return w.State
}

// notrack exempts the packet from tracking, unless conntrack has seen it already.
func notrack(w *walk) truth {
	switch {
	case w.base.hook != unix.NF_INET_PRE_ROUTING || w.base.priority > conntrackPriority || w.State == Untracked:
	case w.sure && w.base.priority < conntrackPriority:
		w.State = Untracked
	default:
		w.State = 0
	}
	return yes
}

// addressType returns the kernel's type of the packet's destination, RTN_*, or 0 if it is unknown.
func (w *walk) addressType() uint32 {
	switch {
	case w.Way != Through:
		return unix.RTN_LOCAL
	case w.base.hook == unix.NF_INET_PRE_ROUTING && w.State == Established: // source NAT may be undone later
		return 0
	}
	return unix.RTN_UNICAST
}

// sourceType is addressType for the packet's source.
func (w *walk) sourceType() uint32 {
	if w.fromClient() {
		return unix.RTN_UNICAST
	}
	return 0
}
