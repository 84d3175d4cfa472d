package fsm

import (
	"testing"
	"unicode"
)

// Unicode 15 has the first face. The second came with Unicode 16.
const oldFace, newFace = "\U0001fae8", "\U0001fae9"

func TestEntriesHoldOnlyCharactersThatEveryReleaseKnows(t *testing.T) {
	text, want := "Grüße "+oldFace+newFace, "Grüße "+oldFace+"\ufffd"
	entry, err := Command{ID: "a", By: text, Node: text, Message: text, Request: Replace{}}.Encode()
	if err != nil {
		t.Fatal(err)
	}

	got, err := DecodeCommand(entry)
	if err != nil {
		t.Fatal(err)
	}
	if got.By != want || got.Node != want || got.Message != want {
		t.Errorf("author %+q, node %+q and message %+q, want %+q", got.By, got.Node, got.Message, want)
	}
}

// A release that was built with a newer Go may have stored such an entry.
func TestStoredEntryWithANewCharacterIsRead(t *testing.T) {
	got, err := DecodeCommand([]byte(`{"v":1,"id":"a","by":"` + newFace + `","replace":{"services":[]}}`))
	if err != nil || got.By != newFace {
		t.Errorf("author %+q, error %v", got.By, err)
	}
}

// A text is checked before its characters are replaced, and must still pass when the entry is applied.
func TestPortableTextPassesTheSameCheck(t *testing.T) {
	for r := range unicode.MaxRune + 1 {
		if !unicode.IsPrint(r) {
			continue
		}
		if got := portable(string(r)); !printable(got) || len(got) > len(string(r)) {
			t.Errorf("%U becomes %+q", r, got)
		}
	}
}
