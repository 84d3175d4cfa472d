package source

import (
	"fmt"
	"strings"
	"unicode"
)

// Hidden names the first character of line that looks like ASCII or like nothing, with the remedy, or returns "". Such
// characters come with text that is copied from web pages and word processors.
func Hidden(line string) string {
	column := 0
	for _, r := range line {
		switch column++; {
		case r <= unicode.MaxASCII:
		case unicode.In(r, unicode.Zs, unicode.Zl, unicode.Zp):
			return fmt.Sprintf("a no-break space or other special space (%U) in column %d: replace it with a plain space", r, column)
		case unicode.In(r, unicode.Cf, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point):
			return fmt.Sprintf("an invisible character (%U) in column %d: remove it", r, column)
		case strings.ContainsRune("“”„‘’‚«»", r):
			return fmt.Sprintf(`a typographic quote in column %d: replace it with "`, column)
		case r == '−', unicode.Is(unicode.Pd, r):
			return fmt.Sprintf("a typographic dash in column %d: replace it with -", column)
		case r >= '！' && r <= '～':
			return fmt.Sprintf("a full-width character (%U) in column %d: replace it with %c", r, column, r-'！'+'!')
		}
	}
	return ""
}
