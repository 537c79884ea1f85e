package packaging

import (
	"os"
	"strings"
	"testing"
)

// translatableTexts returns the short descriptions, paragraphs and choices of debconf templates.
func translatableTexts(templates string) (out []string) {
	text, long := "", false
	end := func() {
		if text != "" {
			out = append(out, text)
		}
		text = ""
	}
	for line := range strings.Lines(templates) {
		line = strings.TrimRight(line, "\n")
		field, value, _ := strings.Cut(line, ": ")
		switch {
		case field == "__Choices":
			out = append(out, strings.Split(value, ", ")...)
		case field == "_Description":
			out, long = append(out, value), true
		case line == " .":
			end()
		case long && strings.HasPrefix(line, " "):
			text = strings.TrimSpace(text + line)
		default:
			end()
			long = false
		}
	}
	end()
	return out
}

func TestDebconfTemplatesAreTranslated(t *testing.T) {
	read := func(file string) string {
		b, err := os.ReadFile("debian/" + file)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	all := translatableTexts(read("posthouse.templates"))
	if len(all) < 20 {
		t.Fatalf("only %d texts were found", len(all))
	}
	for _, language := range []string{"cs", "de"} {
		translated := strings.ReplaceAll(strings.ReplaceAll(read("po/"+language+".po"), "\"\n\"", ""), `\"`, `"`)
		for _, text := range all {
			if !strings.Contains(translated, "msgid \""+text+"\"\nmsgstr \"") {
				t.Errorf("%s: %q is missing", language, text)
			}
		}
	}
}
