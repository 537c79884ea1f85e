package pagesearch

import (
	"slices"
	"strings"

	"posthouse/appliance/webapp/manual"
)

// MenuEntry is a page as the manual names it: "Section > Title", or one of the two. A section alone means its first entry.
type MenuEntry struct{ Section, Title, Page string }

// ManualPassages assigns the manual's headings and sentences to the pages that they describe. A table row that links to
// another topic, such as one with another product's name for a feature, also belongs to the pages of that topic.
func ManualPassages[T any](topics []manual.Topic, entries []MenuEntry) (passages []Passage[T]) {
	add := func(pages []string, text string, weight Weight) {
		for _, page := range pages {
			passages = append(passages, Passage[T]{Page: page, Text: text, Weight: weight})
		}
	}

	pagesOf := menu{entries, newAnalyzer("en")}.assign(topics)
	for _, topic := range topics {
		add(pagesOf[topic.URL], topic.Heading, Topic)
		for _, sentence := range topic.Sentences {
			add(pagesOf[topic.URL], sentence.Text, Mention)
			if topic.IsAdminTask {
				add(pagesOf[sentence.RowLink], sentence.Text, Mention)
			}
		}
	}
	return passages
}

type menu struct {
	entries []MenuEntry
	english analyzer
}

// assign returns the pages of each topic by its URL. Those are the pages whose menu paths it names. An administrator's task that
// names none gets the pages whose titles are in its heading, and those with which its chapter begins.
func (m menu) assign(topics []manual.Topic) map[string][]string {
	pagesOf := map[string][]string{}
	var ofChapter []string
	for i, topic := range topics {
		if topic.IsIntroduction() {
			ofChapter = m.pagesOfChapter(topics[i:])
		}

		pages := m.namedIn(topic)
		if pages == nil && topic.IsAdminTask {
			pages = slices.Concat(m.titledIn(topic.Heading), ofChapter)
		}
		slices.Sort(pages)
		pagesOf[topic.URL] = slices.Compact(pages)
	}
	return pagesOf
}

// pagesOfChapter returns the pages that the chapter at the start of topics names in its introduction, first task or title.
func (m menu) pagesOfChapter(topics []manual.Topic) []string {
	for _, topic := range topics[:min(2, len(topics))] {
		if pages := m.namedIn(topic); pages != nil && topic.Chapter == topics[0].Chapter {
			return pages
		}
	}
	return m.titledIn(topics[0].Heading)
}

func (m menu) namedIn(topic manual.Topic) (pages []string) {
	for _, bold := range topic.Bold {
		steps := strings.Split(bold, " > ")
		i := slices.IndexFunc(m.entries, func(e MenuEntry) bool {
			if len(steps) > 1 {
				return e.Section == steps[0] && e.Title == steps[1]
			}
			return topic.IsAdminTask && (e.Section == bold || e.Title == bold) // the webmail also has "Settings" and "Archive"
		})
		if i >= 0 {
			pages = append(pages, m.entries[i].Page)
		}
	}
	return pages
}

func (m menu) titledIn(heading string) (pages []string) {
	terms := m.english.terms(heading)
	isMissing := func(term string) bool { return !slices.Contains(terms, term) }
	for _, e := range m.entries {
		if !slices.ContainsFunc(m.english.terms(e.Title), isMissing) {
			pages = append(pages, e.Page)
		}
	}
	return pages
}
