// Package leasing has the rules that the leader's lease (package lease) and the leases of groups (package grouplease)
// share. It does no I/O and reads no clock. Times are since boot.
package leasing

// A Rule is a part of a protocol that tests switch off, to show that the simulation notices.
type Rule string

// Without one of these, nobody serves for too long, or the VIPs move without need.
const (
	StretchEarly   Rule = "a missing answer stretches the lease before it lapses"
	Grade          Rule = "the lease stretches only as far as the lateness calls for"
	AwaitRepeat    Rule = "a single lost message stretches nothing"
	HeedSlowing    Rule = "a missing answer after a slow one is no lost message"
	SpareStandby   Rule = "the silence of a pair's standby stretches nothing"
	HeedStarvation Rule = "stalls without a prompt answer in between count as one"
	MeasureSilence Rule = "a stall counts for its whole length, also beyond the lease"
	Remember       Rule = "the lease stays long after serious trouble"
	AfterFailover  Rule = "a successor begins with a long lease"
	Inherit        Rule = "an heir takes over a long lease"
	Taper          Rule = "the lease's end advances while it shrinks"
	Withdraw       Rule = "a node without answers takes its requests back"
	AdaptPatience  Rule = "it waits longer for answers that are slow"
	ExcuseStall    Rule = "a voter that was stalled does not replace the owner at once"
	AwaitProof     Rule = "silence alone stretches the lease only briefly"
	ProveStall     Rule = "a silent process that is heard again was stalled"
	OnlySilent     Rule = "a voter that went on answering proves no stall"
	ForgetRun      Rule = "the strain that a process has caused ends with it"
	ExcuseStart    Rule = "a voter that has just restarted is not stalled"
	ExcuseCable    Rule = "a silence without a carrier is no stall"
	CoverSilence   Rule = "a lost carrier excuses only the silence that it covers"
	InheritBriefly Rule = "an heir without trouble of its own soon shrinks the lease"

	HeedPlea     Rule = "an owner whose program is dead hears of a repair at once"
	AwaitShared  Rule = "a repair that the owner may share waits until it could notice that"
	Pardon       Rule = "a check that is held back passes for such an owner"
	KeepPardon   Rule = "its heir does not hand back because of that check"
	PreferSteady Rule = "an owner does not plead while a director has been fit for long enough"
	AwaitAnswers Rule = "an owner that pleads takes an unfit heir only when the others could answer"
)

// Keeps reports whether r applies while off is switched off.
func (off Rule) Keeps(r Rule) bool { return off != r }
