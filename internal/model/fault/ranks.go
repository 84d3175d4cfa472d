package fault

// Ranks reports whether a fault that status lists under c can make a director ineligible.
func (c Code) Ranks() bool {
	for code, rule := range rules {
		if rule.Class != 0 && code.Rule().Group == c {
			return true
		}
	}
	return false
}
