package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"strings"
)

// mutation is one change of the source, and what the tests have made of it.
type mutation struct {
	id       int
	file     string
	line     int
	function string
	change   string // such as "drop the term s.synced"

	reachedBy []*test // the tests in which the change has an effect, the cheapest first
	status    string
}

// name identifies a mutation within its file, even after lines have moved.
func (m *mutation) name() string { return m.function + ": " + m.change }

// leftOutCall matches the functions whose calls are never mutated. Logs and metrics decide nothing,
// a missing lock is a matter for the race detector, and a panic may have to end its function.
var leftOutCall = regexp.MustCompile(`^(panic|recover)$|\.R?(Lock|Unlock)$|` +
	`(^|\.)([lL]og|[lL]ogger|stats|metrics|samples)\.`)

// rewriter inserts all mutations into one file. It adds no line, so stack traces stay right.
type rewriter struct {
	file      *token.File
	function  string
	inserts   map[int]string // by offset
	isRemoved map[int]bool   // by offset
	seen      map[string]int // how many mutations would have had each name
	firstID   int
	mutations []*mutation
}

// rewrite returns a source file with all its mutations, whose ids count up from firstID.
func rewrite(path string, source []byte, firstID int) (string, []*mutation, error) {
	files := token.NewFileSet()
	parsed, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
	if err != nil {
		return "", nil, err
	}

	r := &rewriter{
		file:      files.File(parsed.Pos()),
		inserts:   map[int]string{},
		isRemoved: map[int]bool{},
		seen:      map[string]int{},
		firstID:   firstID,
	}
	for _, declaration := range parsed.Decls {
		if f, ok := declaration.(*ast.FuncDecl); ok && f.Body != nil {
			r.function = f.Name.Name
			r.mutateFunction(f.Type, f.Body)
		}
	}
	if len(r.mutations) > 0 {
		r.inserts[r.file.Offset(parsed.Name.End())] = `; import _mutant "cartwheel/internal/devtools/mutate/mutant"`
	}

	var text strings.Builder
	for offset, b := range source {
		text.WriteString(r.inserts[offset])
		if !r.isRemoved[offset] {
			text.WriteByte(b)
		}
	}
	return text.String(), r.mutations, nil
}

func (r *rewriter) mutateFunction(signature *ast.FuncType, body *ast.BlockStmt) {
	ast.Inspect(body, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.FuncLit:
			r.mutateFunction(n.Type, n.Body)
			return false
		case *ast.GenDecl:
			return n.Tok == token.VAR // Constants and types cannot call a function.
		case *ast.ExprStmt:
			return r.omitCall(n)
		case *ast.IfStmt:
			r.mutateCondition(n.Cond)
		case *ast.SwitchStmt:
			r.mutateCases(n)
		case *ast.BinaryExpr:
			r.dropTerms(n)
		case *ast.CallExpr:
			r.swapMinAndMax(n)
		case *ast.ReturnStmt:
			r.ignoreError(signature, n)
			r.fixComparisons(n.Results...)
		case *ast.AssignStmt:
			r.fixComparisons(n.Rhs...)
		case *ast.KeyValueExpr:
			r.fixComparisons(n.Value)
		}
		return true
	})
}

// omitCall reports whether the parts of the statement should be mutated too.
func (r *rewriter) omitCall(statement *ast.ExprStmt) bool {
	call, ok := statement.X.(*ast.CallExpr)
	if !ok {
		return true
	}
	if leftOutCall.MatchString(types.ExprString(call.Fun)) {
		return false
	}

	id := r.add("omit", call)
	r.surround(call, fmt.Sprintf("_mutant.Call(%d, func() { ", id), " })")
	return true
}

// mutateCondition negates a condition. It also drops the whole branch, which ignores the error in
// "if err != nil". With ||, dropping a single term is the finer mutation.
func (r *rewriter) mutateCondition(condition ast.Expr) {
	r.wrap("Negate", "negate", condition)
	if !hasOperator(condition, token.LOR) {
		r.wrap("False", "drop the branch", condition)
	}
}

func (r *rewriter) mutateCases(statement *ast.SwitchStmt) {
	if statement.Tag != nil {
		return
	}
	for _, clause := range statement.Body.List {
		for _, condition := range clause.(*ast.CaseClause).List {
			r.mutateCondition(condition)
		}
	}
}

func (r *rewriter) dropTerms(e *ast.BinaryExpr) {
	for _, term := range []ast.Expr{e.X, e.Y} {
		switch {
		case hasOperator(term, e.Op): // This operand is a list of further terms.
		case e.Op == token.LAND:
			r.wrap("True", "drop the term", term)
		case e.Op == token.LOR:
			r.wrap("False", "drop the term", term)
		}
	}
}

// fixComparisons mutates the conditions that are stored or returned, as in "ok = err == nil".
func (r *rewriter) fixComparisons(values ...ast.Expr) {
	for _, value := range values {
		e, ok := value.(*ast.BinaryExpr)
		if ok && e.Op.Precedence() == token.EQL.Precedence() {
			r.wrap("True", "make true", e)
			r.wrap("False", "make false", e)
		}
	}
}

func hasOperator(e ast.Expr, operator token.Token) bool {
	binary, ok := ast.Unparen(e).(*ast.BinaryExpr)
	return ok && binary.Op == operator
}

func (r *rewriter) swapMinAndMax(call *ast.CallExpr) {
	function, ok := map[string]string{"min": "Min", "max": "Max"}[types.ExprString(call.Fun)]
	if !ok {
		return
	}

	for position := call.Pos(); position <= call.Lparen; position++ {
		r.isRemoved[r.file.Offset(position)] = true
	}
	id := r.add("swap", call)
	r.surround(call, fmt.Sprintf("_mutant.%s(%d, ", function, id), "")
}

func (r *rewriter) ignoreError(signature *ast.FuncType, statement *ast.ReturnStmt) {
	count := len(statement.Results)
	listsAllResults := count > 0 && count == signature.Results.NumFields()
	if !listsAllResults {
		return
	}

	last := statement.Results[count-1]
	lastType := signature.Results.List[len(signature.Results.List)-1].Type
	if types.ExprString(lastType) == "error" && types.ExprString(last) != "nil" {
		r.wrap("Error", "return nil for", last)
	}
}

// wrap adds a mutation that passes an expression through a function of package mutant.
func (r *rewriter) wrap(function, verb string, e ast.Expr) {
	id := r.add(verb, e)
	r.surround(e, fmt.Sprintf("_mutant.%s(%d, ", function, id), ")")
}

// surround inserts text around an expression, inside any text that surrounds it already.
func (r *rewriter) surround(e ast.Expr, before, after string) {
	r.inserts[r.file.Offset(e.Pos())] += before

	end := r.file.Offset(e.End())
	r.inserts[end] = after + r.inserts[end]
}

func (r *rewriter) add(verb string, e ast.Expr) (id int) {
	oneLine := strings.Join(strings.Fields(types.ExprString(e)), " ")
	m := &mutation{
		id:       r.firstID + len(r.mutations),
		file:     r.file.Name(),
		line:     r.file.Line(e.Pos()),
		function: r.function,
		change:   fmt.Sprintf("%s %.80s", verb, oneLine),
	}

	r.seen[m.name()]++
	if count := r.seen[m.name()]; count > 1 {
		m.change += fmt.Sprintf(" #%d", count)
	}

	r.mutations = append(r.mutations, m)
	return m.id
}
