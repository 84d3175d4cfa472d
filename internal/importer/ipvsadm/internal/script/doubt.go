package script

import "slices"

// A jump leaves code early. Each kind leaves more than the one before.
type jump int

const (
	noJump jump = iota
	continues
	breaks
	returns
	exits
)

// A doubt says that the current code may not run: it is in a branch of an unknown condition, or follows
// a jump in such a branch. What the code assigns is known only until the doubt is closed.
type doubt struct {
	*cause
	after  jump // noJump for a branch
	closed bool
}

// control is the state of the control flow.
type control struct {
	doubts    []*doubt
	jump      jump
	levels    int // loops that the jump leaves
	loops     int // around the current command
	depth     int
	subshells int
	testing   int // conditions around the current command, in which set -e does not apply
	options   options
	hung      bool // the jump comes from a command that never ends, so it also leaves subshells
}

// doubt returns the innermost doubt, or nil if the current code runs for certain.
func (c *control) doubt() *doubt {
	if len(c.doubts) == 0 {
		return nil
	}
	return c.doubts[len(c.doubts)-1]
}

// settle closes the doubts from index mark on, at the target of jumps up to the given kind. Those of wider
// jumps are renewed, one of each kind. It returns the cause of a doubt that ends, if any.
func (c *control) settle(mark int, kind jump) (ended *cause) {
	var renewed []*doubt
	for _, d := range c.doubts[mark:] {
		d.closed = true
		if d.after <= kind {
			ended = d.cause
		} else if !slices.ContainsFunc(renewed, func(r *doubt) bool { return r.after == d.after }) {
			renewed = append(renewed, &doubt{cause: d.cause, after: d.after})
		}
	}
	c.doubts = append(c.doubts[:mark], renewed...)
	return ended
}

// perhaps evaluates code that runs or not, depending on why.
func (c *control) perhaps(why *cause, code func()) {
	mark := len(c.doubts)
	c.doubts = append(c.doubts, &doubt{cause: why})
	code()
	if c.jump != noJump {
		if c.jump < returns && c.levels > 1 {
			c.jump = returns
		}
		c.doubts = append(c.doubts, &doubt{cause: why, after: c.jump})
		c.jump, c.hung = noJump, false
	}
	c.settle(mark, noJump)
}
