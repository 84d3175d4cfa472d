package fsm

// Preview returns the state that c would lead to, whatever the level of the cluster and c.Limit. Only its tables are
// meaningful. The error is a *Rejection.
func (s State) Preview(c Command) (State, error) {
	c.V, c.Limit = Version, nil
	if err := c.check(); err != nil {
		return s, err
	}
	next, err := s.after(c, &Result{})
	if err != nil {
		return s, rejectFor(err)
	}
	return next, nil
}
