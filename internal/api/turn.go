package api

// TurnKeeper is an Agent that ends a turn of its director when the turn's process has died.
type TurnKeeper interface {
	// HoldTurn says that a drain of this director belongs to a turn, whose process lives until release is called.
	HoldTurn() (release func(), err error)
}
