package keepalived

// preempt converts the priority, and notes that VIPs do not move back by themselves.
func (c agents) preempt(i *instance) {
	at, keyword := i.line, "vrrp_instance"
	if s := i.last("priority"); s != nil {
		at, keyword = s.line, "priority"
	}
	if p := preference(i.priority); p != defaultPreference {
		c.notes.add(Todo, at, keyword, "when the agents have started, run on this host: ipvs-ha prefer $(hostname) %d", p)
	}
	if !i.has("nopreempt") {
		c.notes.add(Differs, at, keyword, "the VIPs do not move back by themselves when a host with a higher priority returns; ipvs-ha transfer moves them")
	}
}

// defaultPreference is that of ipvs-ha prefer, for keepalived's default priority, 100.
const defaultPreference = 50

// preference returns the preference, 0 to 100, for a priority from 1 to 255. A higher priority never
// gets a lower preference. Near 100, distinct priorities get distinct preferences.
func preference(priority int64) int64 {
	switch {
	case priority < 80:
		return priority * 30 / 80
	case priority > 120:
		return 70 + (priority-120)*30/135
	}
	return priority - 50
}
