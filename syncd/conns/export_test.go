package conns

// ReadList lets a test on a real kernel act between two reads of the list.
var ReadList = readList

// NarrowWindow makes the loaded BPF reader take the buckets in many parts, as it does with a larger hash table.
func (t *Table) NarrowWindow() { t.walk.window = 64 }
