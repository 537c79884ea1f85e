package i18n

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// commandOrFlag matches a command or flag, which a page must not mention if it has an equivalent button.
	commandOrFlag = regexp.MustCompile(`posthouse [a-z]+| --[a-z-]+`)
	// commandsWithoutButton matches commands that need root, are irreversible, or are for a machine that has no
	// web interface yet or whose disk is at risk. Pages can allow an office's sender only for a held message.
	commandsWithoutButton = regexp.MustCompile(`posthouse (init|join|restore|doctor|serve|mesh (promote|follow)|store|filter setup|` +
		`installer|(user|admin) two-factor reset|backup (prune|send)|update (source|key)|device list|office set (x|NEW) --replaces)[^.;,]*|` +
		`posthouse office senders|` +
		`posthouse dkim rotate|root( aus)?: posthouse recover[^.;,]*|(dpkg|apt install|apt-get|journalctl) --[^.;,]*`)
	// accountName matches "posthouse" as the name of an actor or of the system user, not as a command.
	accountName = regexp.MustCompile(`posthouse (on|bei|v|may|schreiben|zapisovat)\b|chown -R posthouse|` +
		`the posthouse user\b|Benutzer posthouse\b`)
)

// exprText returns the string that an expression evaluates to, with x for each non-constant part.
func exprText(e ast.Expr) string {
	switch x := e.(type) {
	case *ast.BasicLit:
		return constantText(x)
	case *ast.BinaryExpr:
		return exprText(x.X) + exprText(x.Y)
	case *ast.CallExpr:
		if s, ok := x.Fun.(*ast.SelectorExpr); ok && s.Sel.Name == "Sprintf" {
			return gap.ReplaceAllString(strings.ReplaceAll(exprText(x.Args[0]), "%d", "7"), "x")
		}
	}
	return "x"
}

// commandTexts returns the strings in a file that mention a command or a flag.
func commandTexts(t *testing.T, file string) (out []string) {
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(f, func(n ast.Node) bool {
		e, ok := n.(ast.Expr)
		text := ""
		if ok {
			text = exprText(e)
		}
		if text == "x" || !commandOrFlag.MatchString(text) {
			return true
		}
		out = append(out, text)
		return false
	})
	return out
}

// API errors suggest a command as the next step. On a page, they must name the equivalent button instead.
func TestPagesNameButtonsInsteadOfCommands(t *testing.T) {
	found := 0
	// No page displays the messages of these packages.
	skipped := []string{"cli", "demo", "doctor", "config", "ui", "calendar", "webmail", "setup", "api", "push", "sendmail"}
	err := filepath.WalkDir("../..", func(file string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() && slices.Contains(skipped, d.Name()) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return nil
		}
		for _, text := range commandTexts(t, file) {
			text = strings.TrimPrefix(text, "x ") // the placeholder is a preceding sentence
			if strings.HasSuffix(text, ".x") {
				text = text[:len(text)-1]
			}
			found++
			for _, l := range All {
				translated := l.Translate(text)
				rest := accountName.ReplaceAllString(commandsWithoutButton.ReplaceAllString(translated, ""), "")
				if left := commandOrFlag.FindString(rest); left != "" {
					t.Errorf("%s: %s: %q on a page: %s", l.Name, file, left, translated)
				}
			}
		}
		return nil
	})
	if err != nil || found < 50 {
		t.Errorf("%d texts with a command were found, %v", found, err)
	}
}
