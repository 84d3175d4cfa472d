package pair

import "time"

// A rule is a part of the protocol that tests switch off, to show that they notice.
type rule uint8

const (
	fullWait         rule = iota + 1 // rule 1
	countFromSend                    // rule 1
	listenFirst                      // rule 1
	restartOnStall                   // rule 2
	restartOnChange                  // rule 2
	lapse                            // rule 3
	ignoreOlder                      // rule 4
	sendInTime                       // rule 4
	heedDelayed                      // rule 4
	hearerYields                     // rule 5
	claimStands                      // rule 5
	deafPeer                         // rule 6
	waitInDoubt                      // rule 7
	preferConnected                  // rule 8
	preferLowerID                    // rule 8
	awaitLoser                       // rule 8
	shutAtOnce                       // rule 8
	yieldToFitter                    // rule 9
	withholdGrant                    // rule 10
	awaitFence                       // rule 10
	grantEndsClaim                   // rule 10
	awaitPromise                     // rule 13
	heedOthers                       // rule 14
	asideForBoth                     // rule 14
	sameRun                          // rule 15
	ownerEnded                       // rule 15
	freshEcho                        // rule 15
	grantEndsNotice                  // rule 15
	beaconEndsNotice                 // rule 15
	ignoreEnded                      // rule 15
	lenderRefuses                    // rule 16
	lenderDefers                     // rule 17
	deferBriefly                     // rule 17
	freshAnswer                      // see Machine.Gateway
	dateAfterHearing                 // see leases.date
	awaitHearing                     // see Machine.expireLease

	// The releases up to 0.6.0 lack the rest. Such a peer is excluded, but there must still be one owner beside it.
	shutUnheard       // rule 8
	returnerYields    // rule 18
	tellReturn        // rule 18
	loserIsSilent     // rule 19
	spareWhileCutOff  // rule 19
	missStandIn       // rule 19
	spareBriefly      // rule 19
	repeatSparingly   // rule 19
	awaitPort         // rule 19
	announceWhenFreed // rule 19
	answerFirmly      // rule 19
	standInForSilence // rule 20
	lookOut           // rule 21
	onlyBeforeContact // rule 21
	needAnswers       // rule 21
	secondWaitsLonger // rule 21
)

func (m *Machine) applies(r rule) bool {
	return m.without != r && (m.lacksFrom == 0 || r < m.lacksFrom)
}

// yields reports whether the peer's last beacon makes this director yield.
func (m *Machine) yields(backed bool) bool {
	own, peer := &m.own, &m.peer
	switch {
	case !own.HearsPeer:
		// Silence does not withdraw a claim: a pause on either side can cause it (rule 5).
		return own.State == Serving && m.challenged && m.applies(claimStands)
	case peer.cutOff() && m.applies(deafPeer): // rule 6
		return peer.State != Standby && own.State != Serving && !own.HearsGateway
	case !peer.HearsPeer && m.applies(hearerYields): // rule 5
		return peer.State != Standby
	case peer.State == Standby: // rule 9
		preferred := m.outranked && peer.Class == own.Class && own.State != Serving
		return (peer.Class < own.Class || preferred) && !backed && !m.excludes && m.applies(yieldToFitter)
	// The rest is rule 8.
	case peer.State != own.State:
		// An owner wins, but waits for the claim to end: the peer may hear only late beacons.
		return peer.State > own.State || own.State == Serving && m.applies(awaitLoser)
	}
	return m.ranksBehind()
}

// ranksBehind is the order of rule 8 for two directors in the same state.
func (m *Machine) ranksBehind() bool {
	switch own, peer := &m.own, &m.peer; {
	case peer.WasCutOff != own.WasCutOff && m.applies(preferConnected):
		return own.WasCutOff
	case peer.Class != own.Class:
		return peer.Class < own.Class
	}
	return !m.first && m.applies(preferLowerID)
}

// beaten reports whether this owner shuts its fence at once, because the peer serves and will go on.
func (m *Machine) beaten(now time.Duration, yields bool) bool {
	switch {
	case !m.PeerServes(now):
		return false
	case m.returning(now) && (!m.peer.Returning || m.ranksBehind()) && m.applies(returnerYields): // rule 18
		return true
	case m.peer.HearsPeer: // rule 8
		return yields && m.applies(shutAtOnce)
	}
	// Each may hear the other before it is heard, and both then yield by rule 5. Only one of them may stop.
	return yields && m.ranksBehind() && !m.peer.Returning && m.applies(shutUnheard)
}
