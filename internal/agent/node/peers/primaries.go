package peers

// Requests about the primaries of databases.
const (
	Primaries = "primaries" // primacy.Word -> primacy.Word; also to a witness
	Trust     = "trust"     // primacy.Trust -> bool: has that lifted a bar?
)
