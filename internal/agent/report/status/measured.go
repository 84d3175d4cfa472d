package status

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
)

// This file has the part of a Prover that uses the connections of this director's clients.

const (
	// guessDelay is how long after the look that has found a guess its cause may still let a client through.
	guessDelay = time.Second
	// recent is the age up to which a reply speaks for this moment, and not only against a cause that is older.
	recent = 10 * time.Second
	// sessionTime is how long a port without new connections may still have clients, as that of a database does.
	sessionTime = 24 * time.Hour
	// sparseTime is the pause between two clients after which the first to get through may come long after the repair.
	sparseTime = rule.Patience + 3*time.Second
	// verdictTime is how long a port whose clients keep failing may stay without a verdict.
	verdictTime = 30 * time.Second
)

// A Measurer is the part of *handshakes.Watcher that a Prover uses.
type Measurer interface {
	Of(group string) handshakes.Group
	Explained(groups map[string]bool)
	Measurement() (*api.Measurement, map[string]handshakes.Group)
}

func (p *Prover) measured(group string) handshakes.Group {
	if p.Clients == nil {
		return handshakes.Group{}
	}
	return p.Clients.Of(group)
}

// guesses are the causes of a group that replies can overrule.
type guesses struct {
	texts []string
	// found is the look at which the newest has appeared. It is zero if there is none.
	found time.Time
	// cutOff means that one is the loss of the network, which would also explain why no further client is seen.
	cutOff bool
	// refuted is api.Signs.Refuted.
	refuted int
}

func (before guesses) next(causes []clients.Cause, now time.Time) (g guesses) {
	for _, c := range causes {
		if !c.IsGuess() {
			continue
		}

		found := now
		if slices.Contains(before.texts, c.Text) {
			found = before.found
		}
		g.texts = append(g.texts, c.Text)
		g.found = spans.Later(g.found, found)
		g.cutOff = g.cutOff || c.Kind == clients.CutOff
	}
	return g
}

// vouch returns what the connections of a group's clients add to its signs. proofs are those of its tracked checks.
// m must be the reading that the failing ports are from: one without them does not say that the other ports serve.
func (p *Prover) vouch(signs api.Signs, m handshakes.Group, proofs []track.Proof, now time.Time) api.Signs {
	oldest := now.Add(-recent)
	// Nobody follows the guesses of an anycast group.
	if stored, followed := p.guessed.Load(signs.Group); followed {
		g := stored.(guesses)
		signs.Refuted = g.refuted
		if !g.cutOff {
			oldest = now.Add(-rule.Lapse)
		}
		oldest = spans.Later(oldest, g.found.Add(guessDelay))
	}

	// Where the tracked program's port is known to be closed, the replies come from another program.
	mayBeTracked := true
	for _, proof := range proofs {
		if proof.Failure != "" && proof.Program != "" {
			oldest = spans.Later(oldest, proof.Until.Add(guessDelay))
			mayBeTracked = mayBeTracked && (proof.PortUnknown || proof.Listens)
		}
	}

	signs.Replies = spans.Later(m.ServiceReplied, m.ProgramReplied).After(oldest)
	signs.ProgramReplies = mayBeTracked && m.ProgramReplied.After(oldest)

	if len(m.Troubled) > 0 {
		servesSince := m.Served.After(m.Troubled[0].Since.Add(guessDelay))
		signs.ServesPort = servesSince || now.Sub(m.Untouched) < sessionTime
	}
	return signs
}

// causes judges the group, and lets the replies to its clients overrule the guesses that are older than they are.
func (g *groupProof) causes(facts clients.Facts) []clients.Cause {
	d := &facts.Directors[0]
	for _, p := range g.clients.Troubled {
		d.Ports = append(d.Ports, p.Public())
	}
	d.Refuted, _ = tally(g.last.services.presumed)
	causes := clients.Judge(facts).Causes

	g.last.guesses = g.last.guesses.next(causes, g.now)
	g.last.guesses.refuted = d.Refuted
	g.guessed.Store(g.name, g.last.guesses)
	if len(causes) == 0 {
		return nil
	}

	signs := g.vouch(api.Signs{Group: g.name}, g.clients, g.checks, g.now)
	d.ServesPort = signs.ServesPort
	d.Replies = signs.Replies
	d.ProgramReplies = signs.ProgramReplies
	causes = clients.Judge(facts).Causes

	if signs.Replies && len(g.last.guesses.texts) > 0 {
		g.last.vouched = spans.Later(g.clients.ServiceReplied, g.clients.ProgramReplied)
	}
	return causes
}

// failingSince is date for a port.
func (g *groupProof) failingSince(c clients.Cause) (time.Time, spans.Doubt) {
	i := slices.IndexFunc(g.clients.Troubled, func(p handshakes.Port) bool { return p.Address == c.Port.Address })
	p := g.clients.Troubled[i]
	return p.Since, spans.Doubt{Estimate: p.Estimate || g.now.Sub(p.Last) > sparseTime}
}

// failing returns history.Proof.Failing.
func (g *groupProof) failing() time.Time {
	missed := g.clients.Missed
	if g.now.Sub(missed) > verdictTime || g.clients.Served.After(missed.Add(guessDelay)) {
		return time.Time{}
	}
	return missed.Add(-guessDelay)
}

// explainPorts adds the diagnosis of the first failing port to the Lacks, unless they have one.
func (g *groupProof) explainPorts(causes []clients.Cause, d clients.Director) {
	diagnosed := func(c clients.Cause) bool { return c.Outage && c.Kind != clients.Measured }
	first := slices.IndexFunc(causes, func(c clients.Cause) bool { return c.Outage })
	if first < 0 || slices.ContainsFunc(causes, diagnosed) {
		return
	}

	port := causes[first].Port
	if i := clients.Explain(port, d.Name, d.Faults); i >= 0 {
		text := spans.On(d.Name, clients.Explanation(d.Faults[i]))
		g.Lacks = append(g.Lacks, text)
		g.Topics[text] = spans.Topic{Subject: port.Key().String()}
	}
}

// endMeasured dates the end of an outage that the clients have shown. If they have stopped coming, nothing is known of
// the time after their last failure.
func (g *groupProof) endMeasured(causes []clients.Cause) {
	was, wasExplained := g.last.measured, g.last.explained
	g.last.explained = time.Time{}
	if hasKnownCause(causes) {
		g.last.explained = g.now
	}
	g.last.measured = slices.ContainsFunc(causes, func(c clients.Cause) bool { return c.Kind == clients.Measured })

	// A known cause dates its own end, and the first client of a quiet port may come much later.
	ending := g.clients.Ending
	justEnded := was && !g.last.measured && g.now.Sub(spans.Later(ending.At, ending.Lapsed)) < recent
	if !wasExplained.IsZero() {
		// The last clients of an outage get through by trying again, so its last failure may be seconds too early.
		ending.At = spans.Earlier(ending.At, spans.Later(ending.Failed, wasExplained))
	}
	if justEnded {
		g.last.ending = ending
	}

	g.Since = spans.Later(g.Since, g.last.ending.At)
	// The record needs two looks to end an outage.
	if lapsed := g.last.ending.Lapsed; len(g.Lacks) == 0 && g.now.Sub(lapsed) < verdictDelay*2 {
		g.Until = g.last.ending.At
		g.Proof.Doubts = append(g.Proof.Doubts, "no client has come since the last ones failed")
	}
}

// hasKnownCause reports whether an outage has a cause whose end this director notices without any client.
func hasKnownCause(causes []clients.Cause) bool {
	return slices.ContainsFunc(causes, func(c clients.Cause) bool {
		return c.Outage && c.Kind != clients.Measured && !isFoundByTraffic(c)
	})
}

// isFoundByTraffic reports whether c rests on the connections of real servers. Of the causes that concern servers, only
// those belong to a director.
func isFoundByTraffic(c clients.Cause) bool {
	return c.Kind == clients.Inherited || c.Kind == clients.Servers && c.Node != ""
}
