package ui

import (
	"cmp"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
)

// Parts provides the console's styles and map to the demo's guide, which runs outside any node.
type Parts struct {
	pages layout.Templates
	names map[string]string // the display names of the offices
}

// NewParts parses the console's templates.
func NewParts() (p *Parts, err error) {
	p = &Parts{names: map[string]string{}}
	p.pages, err = templates(time.Now().Location, func(office string) string { return cmp.Or(p.names[office], office) })
	return p, err
}

// Static serves the console's files below /static/.
func (p *Parts) Static() http.Handler { return layout.FileServer(static, "static", "/static/") }

// Map renders the connections in English, without the numbers of users. The offices keep their places whichever of them
// has reported the status. It is not safe for concurrent use.
func (p *Parts) Map(status apitypes.Status, health apitypes.MeshHealth) (template.HTML, error) {
	figures := overviewFigures{health: health}
	var offices []overviewOffice
	for _, m := range status.Members {
		p.names[m.Name] = m.DisplayName
		offices = append(offices, figures.office(m))
	}
	slices.SortFunc(offices, func(a, b overviewOffice) int { return cmp.Or(b.Priority-a.Priority, compareNumbered(a.Name, b.Name)) })

	d := meshDiagram{IsMatrix: len(offices) > maxMapOffices, IsForGuide: true}
	d.layOut(offices, status.Node)
	var text strings.Builder
	err := p.pages.Execute(&text, i18n.All[0], "mesh-connections", d)
	return template.HTML(text.String()), err
}
