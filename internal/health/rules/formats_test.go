package rules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"testing"
)

// A value that is concatenated into the format of a step is neither escaped nor shell-quoted.
func TestStepFormatsAreLiterals(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	files := token.NewFileSet()
	for _, name := range names {
		file, err := parser.ParseFile(files, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			call, ok := node.(*ast.CallExpr)
			if !ok || !slices.Contains([]string{"remedy.Run", "remedy.Say", "remedy.OnlyIf"}, types.ExprString(call.Fun)) {
				continue
			}
			if !isLiteral(call.Args[0]) {
				t.Errorf("%s: the format is not a literal: use %%s and pass the value as an argument", files.Position(call.Pos()))
			}
		}
	}
}

func isLiteral(expression ast.Expr) bool {
	if sum, ok := expression.(*ast.BinaryExpr); ok {
		return isLiteral(sum.X) && isLiteral(sum.Y)
	}
	_, ok := expression.(*ast.BasicLit)
	return ok
}
