package browsertest

import _ "embed"

//go:embed testdata/contrast.js
var contrastScript string

// CheckContrast reports each visible text whose contrast with its background is below 4.5 (WCAG 2, level AA). Unlike axe-core in
// Audit, it also judges single characters and text on gradients. It takes the background from the text's ancestors only.
func (b *Browser) CheckContrast() {
	b.t.Helper()
	for _, problem := range Eval[[]string](b, contrastScript) {
		b.t.Error(problem)
	}
}
