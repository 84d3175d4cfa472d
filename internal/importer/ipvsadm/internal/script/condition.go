package script

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// testCommand evaluates test and [.
func testCommand(s *shell, name string, args words) status {
	if args.unknown != nil {
		return status{unknown: args.unknown}
	}
	list := args.list
	if name == "[" {
		if len(list) == 0 || list[len(list)-1] != "]" {
			return unknownTest(s, list...)
		}
		list = list[:len(list)-1]
	}
	if len(list) > MaxDepth || slices.Contains(list, "(") {
		return unknownTest(s, list...)
	}
	return testWords(s, list)
}

func testWords(s *shell, list []string) status {
	for _, op := range []string{"-o", "-a"} {
		if i := slices.Index(list, op); i > 0 && i < len(list)-1 {
			return s.combine(testWords(s, list[:i]), op == "-a", func() status { return testWords(s, list[i+1:]) })
		}
	}
	switch {
	case len(list) <= 1:
		return statusOf(len(list) == 1 && list[0] != "")
	case list[0] == "!" && (len(list) != 3 || list[1] != "=" && list[1] != "!="):
		return testWords(s, list[1:]).not()
	case len(list) == 2:
		return unaryTest(s, list[0], list[1])
	case len(list) == 3:
		return binaryTest(s, list[0], list[1], list[2])
	}
	return unknownTest(s, list...)
}

func unknownTest(s *shell, list ...string) status {
	return status{unknown: &cause{s.at, "the test " + short(strings.Join(list, " "))}}
}

func unaryTest(s *shell, op, x string) status {
	switch {
	case op == "-z" || op == "-n":
		return statusOf((x == "") == (op == "-z"))
	case (op == "-x" || op == "-f" || op == "-e") && isIpvsadm(x) && strings.Contains(x, "bin/"):
		return status{}
	}
	return unknownTest(s, op, x)
}

func binaryTest(s *shell, x, op, y string) status {
	if op == "=" || op == "==" || op == "!=" {
		return statusOf((x == y) == (op != "!="))
	}
	a, errA := strconv.Atoi(x)
	b, errB := strconv.Atoi(y)
	holds := [...]string{"-lt -le -ne", "-eq -le -ge", "-gt -ge -ne"}
	if errA != nil || errB != nil || len(op) != 3 || op[0] != '-' || !strings.Contains("-lt -le -eq -ne -ge -gt", op) {
		return unknownTest(s, x, op, y)
	}
	return statusOf(strings.Contains(holds[cmp.Compare(a, b)+1], op))
}

// testExpr evaluates the inside of [[ ]].
func testExpr(s *shell, expr syntax.TestExpr) status {
	s.spend(1)
	if s.depth++; s.depth > MaxDepth {
		s.fail("the test is nested deeper than the limit of %d", MaxDepth)
	}
	defer func() { s.depth-- }()
	var unknown *cause
	value := func(x syntax.TestExpr) string {
		word, ok := x.(*syntax.Word)
		if !ok {
			s.fail("the import does not evaluate this test")
		}
		text, why := s.literal(word)
		unknown = first(unknown, why)
		return text
	}
	var st status
	switch e := expr.(type) {
	case *syntax.ParenTest:
		return testExpr(s, e.X)
	case *syntax.UnaryTest:
		if e.Op == syntax.TsNot {
			return testExpr(s, e.X).not()
		}
		st = unaryTest(s, e.Op.String(), value(e.X))
	case *syntax.BinaryTest:
		glob, isWord := e.Y.(*syntax.Word)
		switch {
		case e.Op == syntax.AndTest || e.Op == syntax.OrTest:
			return s.combine(testExpr(s, e.X), e.Op == syntax.AndTest, func() status { return testExpr(s, e.Y) })
		case isWord && (e.Op == syntax.TsMatch || e.Op == syntax.TsMatchShort):
			st = s.match(value(e.X), glob)
		case isWord && e.Op == syntax.TsNoMatch:
			st = s.match(value(e.X), glob).not()
		default:
			st = binaryTest(s, value(e.X), e.Op.String(), value(e.Y))
		}
	default:
		st = statusOf(value(expr) != "")
	}
	if unknown != nil {
		return status{unknown: unknown}
	}
	return st
}
