package grouplease

import "github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"

// Rules that tests switch off with Config.Without, to show that the simulation notices.
const (
	// Without one of these, two directors serve a group at once.
	OnePromise   leasing.Rule = "a voter promises a slot to one director at a time"
	KeepFormer   leasing.Rule = "a promise to an earlier process of a director goes on"
	NewerAsk     leasing.Rule = "only a newer ask ends a promise"
	SameVoters   leasing.Rule = "a voter ignores an ask that names other voters"
	FreshGrants  leasing.Rule = "only asks since a director began to want a slot count"
	OwnAnswers   leasing.Rule = "only answers to this process count"
	ShutFirst    leasing.Rule = "a director wants a slot until its fence is shut"
	NeedEcho     leasing.Rule = "only an ask that repeats the token ends an earlier promise"
	NeedShut     leasing.Rule = "an earlier promise ends only when the fence of its process is shut"
	OwnFence     leasing.Rule = "a copy of a director does not speak for the original's fence"
	ObeyNote     leasing.Rule = "a long promise needs its director in the note on disk"
	PauseChanges leasing.Rule = "the voters do not change twice within a lease"

	// Without one of these, nobody serves for too long, or a group is in the wrong place.
	RecallNote leasing.Rule = "a restarted voter waits only for the directors in its note"
	EndFormer  leasing.Rule = "a director can end the promises to its earlier process"
	InTouch    leasing.Rule = "a director that no majority answers wants nothing"
	HeedBusy   leasing.Rule = "a director wants nothing that a voter knows to be served"
	GiveWay    leasing.Rule = "a director gives way to a rival that comes first"
	AwaitAll   leasing.Rule = "a group's first owner waits to hear of all directors"
	AwaitTable leasing.Rule = "nobody takes over a group that its owner knows to be empty"
	SpareClaim leasing.Rule = "a voter promises nothing to a half of a pair that hears no answers"
	Resume     leasing.Rule = "an owner that has lost its lease does not wait for its turn"

	TakeDetour  leasing.Rule = "an ask for a director that does not answer also goes through the other voters"
	DirectFirst leasing.Rule = "a detour counts only while no ask arrives directly"
	AskSettled  leasing.Rule = "a leader without groups asks the voters whether they have settled"
)

func (m *Machine) applies(r leasing.Rule) bool { return m.cfg.Without.Keeps(r) }
