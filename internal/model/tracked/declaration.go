package tracked

import "encoding/json"

// Declare returns the text that d sends to the other members. It is empty if d has no checks.
func (d Director) Declare() string {
	if len(d.Checks) == 0 {
		return ""
	}
	text, _ := json.Marshal(d.Checks) // only strings and flags
	return string(text)
}

// Declared is the opposite of Declare.
func Declared(name, declares string) Director {
	d := Director{Name: name}
	if json.Unmarshal([]byte(declares), &d.Checks) != nil {
		d.Checks = nil
	}
	return d
}
