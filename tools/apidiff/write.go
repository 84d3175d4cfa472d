package main

import (
	"fmt"
	"go/constant"
	"go/format"
	"go/types"
	"maps"
	"slices"
	"strings"

	"golang.org/x/tools/txtar"
)

// declarations returns the API of m as an archive with one Go file for each package. It includes the unexported and
// internal types that a program can reach from exported names.
func declarations(m *module) ([]byte, error) {
	w := writer{}
	for _, p := range m.Packages {
		w[p] = &file{pkg: p, imports: map[string]bool{}, declared: map[string]string{}}
	}
	for _, p := range m.Packages {
		if p.Name() == "main" || strings.Contains(p.Path()+"/", "/internal/") {
			continue
		}
		for _, name := range p.Scope().Names() {
			if o := p.Scope().Lookup(name); o.Exported() {
				w.declare(o)
			}
		}
	}
	archive := &txtar.Archive{Comment: []byte("The exported Go API of a release, written by tools/apidiff. Do not edit.\n")}
	for p, f := range w {
		if len(f.declared) == 0 {
			continue
		}
		text, err := f.source()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", p.Path(), err)
		}
		archive.Files = append(archive.Files, txtar.File{Name: p.Path(), Data: text})
	}
	slices.SortFunc(archive.Files, func(a, b txtar.File) int { return strings.Compare(a.Name, b.Name) })
	return txtar.Format(archive), nil
}

// A file collects the declarations of one package.
type file struct {
	pkg      *types.Package
	imports  map[string]bool
	declared map[string]string // by name
}

func (f *file) qualify(p *types.Package) string {
	if p == f.pkg {
		return ""
	}
	f.imports[p.Path()] = true
	return p.Name()
}

func (f *file) source() ([]byte, error) {
	text := fmt.Appendf(nil, "package %s\n", f.pkg.Name())
	for _, path := range slices.Sorted(maps.Keys(f.imports)) {
		text = fmt.Appendf(text, "import %q\n", path)
	}
	for _, name := range slices.Sorted(maps.Keys(f.declared)) {
		text = fmt.Appendln(text, f.declared[name])
	}
	return format.Source(text)
}

// A writer has a file for each package of the module.
type writer map[*types.Package]*file

func (w writer) declare(o types.Object) {
	f := w[o.Pkg()]
	if f == nil {
		return
	}
	if _, begun := f.declared[o.Name()]; begun {
		return
	}
	f.declared[o.Name()] = ""
	w.reach(o.Type())
	f.declared[o.Name()] = w.declaration(f, o)
}

func (w writer) declaration(f *file, o types.Object) string {
	switch o := o.(type) {
	case *types.Const:
		value := o.Val().ExactString()
		if o.Val().Kind() == constant.Float {
			value = "1.0 * " + value // which may be a fraction of integers
		}
		switch t, basic := o.Type().(*types.Basic); {
		case !basic || t.Info()&types.IsUntyped == 0:
			return fmt.Sprintf("const %s %s = %s", o.Name(), w.text(f, o.Type()), value)
		case t.Kind() == types.UntypedRune:
			value = `'\x00' + ` + value
		}
		return fmt.Sprintf("const %s = %s", o.Name(), value)
	case *types.Func:
		return types.ObjectString(o, f.qualify) + " {}"
	case *types.TypeName:
		if t, ok := o.Type().(*types.Named); ok {
			text := fmt.Sprintf("type %s %s", w.text(f, t), w.underlying(f, t))
			for _, m := range slices.SortedFunc(t.Methods(), func(a, b *types.Func) int { return strings.Compare(a.Name(), b.Name()) }) {
				if m.Exported() || seals(m) {
					text += fmt.Sprintf("\nfunc (%s) %s {}", w.text(f, m.Signature().Recv().Type()), w.method(f, m))
				}
			}
			return text
		}
	}
	return types.ObjectString(o, f.qualify)
}

// seals reports whether an exported interface of m's package requires a method with its name.
func seals(m *types.Func) bool {
	scope := m.Pkg().Scope()
	return slices.ContainsFunc(scope.Names(), func(name string) bool {
		o := scope.Lookup(name)
		if !o.Exported() || !types.IsInterface(o.Type()) {
			return false
		}
		required, _, _ := types.LookupFieldOrMethod(o.Type(), false, m.Pkg(), m.Name())
		return required != nil
	})
}

func (w writer) method(f *file, m *types.Func) string {
	return m.Name() + strings.TrimPrefix(w.text(f, m.Type()), "func")
}

// underlying returns the definition of t. Of unexported fields, it keeps only whether they can be compared.
func (w writer) underlying(f *file, t *types.Named) string {
	s, ok := t.Underlying().(*types.Struct)
	if !ok {
		return w.text(f, t.Underlying())
	}
	var fields, hidden string
	for field := range s.Fields() {
		switch {
		case field.Embedded():
			fields += w.text(f, field.Type()) + "\n"
		case field.Exported():
			fields += field.Name() + " " + w.text(f, field.Type()) + "\n"
		case !types.Comparable(field.Type()):
			hidden = "_ func()\n"
		}
	}
	return "struct {\n" + fields + hidden + "}"
}

func (w writer) text(f *file, t types.Type) string {
	w.reach(t)
	return types.TypeString(t, f.qualify)
}

// reach declares the types that t mentions.
func (w writer) reach(t types.Type) {
	switch t := t.(type) {
	case *types.Alias:
		w.declare(t.Obj())
		w.reach(t.Rhs())
	case *types.Named:
		w.declare(t.Obj())
		for argument := range t.TypeArgs().Types() {
			w.reach(argument)
		}
	case *types.Map:
		w.reach(t.Key())
		w.reach(t.Elem())
	case interface{ Elem() types.Type }:
		w.reach(t.Elem())
	case *types.Signature:
		for p := range t.TypeParams().TypeParams() {
			w.reach(p.Constraint())
		}
		w.reach(t.Params())
		w.reach(t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			w.reach(v.Type())
		}
	case *types.Struct:
		for field := range t.Fields() {
			w.reach(field.Type())
		}
	case *types.Interface:
		for embedded := range t.EmbeddedTypes() {
			w.reach(embedded)
		}
		for m := range t.ExplicitMethods() {
			w.reach(m.Type())
		}
	case *types.Union:
		for term := range t.Terms() {
			w.reach(term.Type())
		}
	}
}
