package conns

// ReadList lets a test on a real kernel act between two reads of the list.
var ReadList = readList
