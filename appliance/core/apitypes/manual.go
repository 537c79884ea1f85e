package apitypes

// ManualPage is an entry in the table of contents of the built-in Posthouse manual.
type ManualPage struct {
	// Name identifies the page in commands and URLs, such as "backup".
	Name string `json:"name"`
	// Title is the page's main heading.
	Title string `json:"title"`
	// Section is the heading under which the table of contents lists the page, such as
	// "Set up".
	Section string `json:"section"`
	// Path is the URL path at which every office serves the page as HTML.
	Path string `json:"path"`
}
