// Package pagesearch ranks pages for a query in everyday words. It takes the pages' texts from their templates and from the
// manual. The admin console supplies the pages and decides what a role may see.
package pagesearch

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"posthouse/appliance/core/spelling"
)

// Weight is how much a kind of text says about its page.
type Weight float64

// The kinds of text.
const (
	Title   Weight = 1.3  // the name of the page
	Action  Weight = 1    // a heading, a button or the label of a field
	Topic   Weight = 0.9  // a heading of the manual
	Link    Weight = 0.8  // the text of a link, whose action may be on another page
	Remark  Weight = 0.55 // any other text on the page
	Mention Weight = 0.4  // a sentence of the manual, or the example in a field
)

// The similarity of a term to another than itself.
const (
	synonymSimilarity = 0.8
	partSimilarity    = 0.5
	typoSimilarity    = 0.5
)

const (
	// maxQueryTerms bounds the work for a query. A longer one is pasted text, and matches nothing.
	maxQueryTerms = 16
	// Shorter terms resemble too many others.
	minPartBytes = 4
	minTypoBytes = 5
	// titleBonus prefers the page that is named after a term to others that use it as often.
	titleBonus = 0.25
	// minShareOfBest drops the results that are much worse than the first.
	minShareOfBest = 0.45
)

// Passage is a label or a sentence that belongs to a page.
type Passage[T any] struct {
	Page   string
	Text   string
	Weight Weight
	Data   T
}

// Index holds passages of one language. It is safe for concurrent use.
type Index[T any] struct {
	analyzer
	passages   []Passage[T]
	termCounts []int            // by passage
	postings   map[string][]int // the passages that have a term
	pageSizes  map[string]int   // in passages
}

// NewIndex indexes passages in the language with the given code.
func NewIndex[T any](language string, passages []Passage[T]) *Index[T] {
	x := &Index[T]{analyzer: newAnalyzer(language), passages: passages, postings: map[string][]int{}, pageSizes: map[string]int{}}
	for i, p := range passages {
		terms := x.terms(p.Text)
		x.termCounts = append(x.termCounts, len(terms))
		x.pageSizes[p.Page]++
		for _, term := range terms {
			x.postings[term] = append(x.postings[term], i)
		}
	}
	return x
}

// Result is a page that matches a query.
type Result[T any] struct {
	Page string
	// Passages are those that match at least half of the query, the best first. The page's title counts as part of each.
	Passages []Passage[T]
	score    float64
}

// Search returns up to limit pages, the best first. It ignores the passages whose data isVisible rejects.
func Search[T any](query string, limit int, isVisible func(T) bool, indexes ...*Index[T]) (best []Result[T]) {
	var all []Result[T]
	for _, x := range indexes {
		all = append(all, x.search(query, isVisible)...)
	}
	slices.SortStableFunc(all, func(a, b Result[T]) int { return cmp.Or(cmp.Compare(b.score, a.score), cmp.Compare(a.Page, b.Page)) })

	for _, r := range all {
		if len(best) == limit || r.score < minShareOfBest*all[0].score {
			break
		}
		if !slices.ContainsFunc(best, func(other Result[T]) bool { return other.Page == r.Page }) {
			best = append(best, r)
		}
	}
	return best
}

// perTerm has a number for each term of a query.
type perTerm [maxQueryTerms]float64

// hits holds how well the passages of one page match each term, by the number of the passage.
type hits map[int]perTerm

func (x *Index[T]) search(query string, isVisible func(T) bool) (results []Result[T]) {
	terms := x.terms(query)
	isAddress := strings.Contains(query, "@") && len(strings.Fields(query)) == 1
	if isAddress || len(terms) > maxQueryTerms {
		return nil
	}

	pages := map[string]hits{}
	shares := make([]float64, len(terms))
	total := 0.0
	for t, term := range terms {
		matches := x.passagesLike(term)
		shares[t] = x.rarity(matches)
		total += shares[t]

		for i, similarity := range matches {
			p := x.passages[i]
			if !isVisible(p.Data) {
				continue
			}
			if pages[p.Page] == nil {
				pages[p.Page] = hits{}
			}
			hit := pages[p.Page][i]
			hit[t] = similarity
			pages[p.Page][i] = hit
		}
	}
	for t := range shares {
		shares[t] /= total
	}

	for page, found := range pages {
		if r, ok := x.rate(page, found, shares); ok {
			results = append(results, r)
		}
	}
	return results
}

// rarity is the inverse document frequency of a term, given its passages. An unknown term is often a name, and counts little.
func (x *Index[T]) rarity(matches map[int]float64) float64 {
	if len(matches) == 0 {
		return 2
	}
	const damping = 10 // keeps a word that occurs once, by chance, from deciding the result
	return math.Log(1 + float64(len(x.passages))/float64(len(matches)+damping))
}

// passagesLike returns the passages that have the term or a similar one, with the similarity.
func (x *Index[T]) passagesLike(term string) map[int]float64 {
	matches := map[int]float64{}
	add := func(other string, similarity float64) {
		for _, i := range x.postings[other] {
			matches[i] = max(matches[i], similarity)
		}
	}

	add(term, 1)
	for _, synonym := range x.synonyms[term] {
		add(synonym, synonymSimilarity)
	}
	for other := range x.postings {
		if x.isPartOf(term, other) {
			add(other, partSimilarity)
		}
	}
	if len(matches) > 0 || len(term) < minTypoBytes {
		return matches
	}

	for other := range x.postings {
		if x.isPartOf(other, term) || spelling.Distance(term, other, 1) <= 1 {
			add(other, typoSimilarity)
		}
	}
	return matches
}

// isPartOf reports whether a term begins a word of another term, or is part of a compound.
func (g grammar) isPartOf(part, whole string) bool {
	if len(part) < minPartBytes {
		return false
	}
	at := strings.Index(whole, part)
	if at <= 0 {
		return at == 0
	}
	return g.hasCompounds || whole[at-1] == ' '
}

// rate scores a page by its best passage, and by how often the whole page has each term (as Okapi BM25 does). shares are the
// terms' shares of the query. The result is false if the page has too little of the query.
func (x *Index[T]) rate(page string, found hits, shares []float64) (Result[T], bool) {
	numbers := slices.Sorted(maps.Keys(found))
	var frequency, inTitle perTerm
	for _, i := range numbers {
		weight := x.passages[i].Weight
		for t := range shares {
			frequency[t] += float64(weight) * found[i][t]
			if weight == Title {
				inTitle[t] = max(inTitle[t], found[i][t])
			}
		}
	}

	r := Result[T]{Page: page}
	scores := map[int]float64{}
	var good []int
	for _, i := range numbers {
		score, coverage := x.ratePassage(i, found[i], inTitle, shares)
		scores[i] = score
		r.score = max(r.score, score)
		if coverage >= 0.5 {
			good = append(good, i)
		}
	}
	slices.SortStableFunc(good, func(a, b int) int { return cmp.Compare(scores[b], scores[a]) })
	for _, i := range good {
		r.Passages = append(r.Passages, x.passages[i])
	}

	relativeSize := float64(x.pageSizes[page]*len(x.pageSizes)) / float64(len(x.passages))
	saturation := 1 + relativeSize/2
	coverage := 0.0
	for t, share := range shares {
		r.score += share * frequency[t] / (frequency[t] + saturation)
		r.score += share * inTitle[t] * titleBonus
		if frequency[t] > 0 {
			coverage += share
		}
	}
	return r, coverage >= 1.0/3
}

// ratePassage returns the score of a passage, and the share of the query that it and the page's title cover.
// A passage that has few other words scores higher.
func (x *Index[T]) ratePassage(i int, hit, inTitle perTerm, shares []float64) (score, coverage float64) {
	const titleSimilarity = 0.85
	matchingTerms := 0.0
	for t, share := range shares {
		similarity := max(hit[t], titleSimilarity*inTitle[t])
		score += share * similarity
		matchingTerms += hit[t]
		if similarity > 0 {
			coverage += share
		}
	}

	precision := min(1, matchingTerms/float64(x.termCounts[i]))
	return float64(x.passages[i].Weight) * score * math.Sqrt(coverage) * (3 + precision) / 4, coverage
}
