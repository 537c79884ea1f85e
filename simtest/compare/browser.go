package main

import (
	"crypto/tls"
	"fmt"
	"html"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"time"
)

var (
	hiddenField = regexp.MustCompile(`<input type="hidden" name="([^"]+)" value="([^"]*)"`)
	messageLink = regexp.MustCompile(`href="(/webmail\?[^"]*open=[^"]+)"`)
)

// browser is a user in webmail. It requests the pages, without their scripts and styles.
type browser struct {
	client *http.Client
	origin string
	words  *generator
	links  [][]string // to the messages on the last page
}

func signIn(address string, user int) (*browser, error) {
	jar, err := cookiejar.New(nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}} // the sandbox contains only our own servers
	b := &browser{
		client: &http.Client{Jar: jar, Transport: transport, Timeout: replyTimeout},
		origin: "https://" + address,
		words:  newGenerator(rand.Uint64()),
	}
	page, err := readPage(b.client.Get(b.origin + "/me/login"))
	if err != nil {
		return nil, err
	}
	form := url.Values{"name": {userAddress(user, mailDomain)}, "password": {password}}
	for _, field := range hiddenField.FindAllStringSubmatch(page, -1) {
		form.Set(field[1], html.UnescapeString(field[2]))
	}
	_, err = readPage(b.client.PostForm(b.origin+"/me/login", form))
	return b, err
}

func readPage(response *http.Response, err error) (string, error) {
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", response.Request.URL, response.Status)
	}
	page, err := io.ReadAll(response.Body)
	return string(page), err
}

// click makes the user's click number n. Of every five, one opens a folder, one searches, and three open a message.
func (b *browser) click(n int) error {
	var path string
	switch n % 5 {
	case 0:
		path = "/webmail?in=" + officeFolder(rand.IntN(officeFolders))
	case 3:
		path = "/webmail?find=" + b.words.word()
	default:
		link := b.links[rand.IntN(len(b.links))]
		path = html.UnescapeString(link[1])
	}
	page, err := readPage(b.client.Get(b.origin + path))
	if err != nil {
		return err
	}
	b.links = messageLink.FindAllStringSubmatch(page, -1)
	if len(b.links) == 0 {
		return fmt.Errorf("%s lists no messages", path)
	}
	return nil
}

// clickInTurn returns how many milliseconds each click took from when it was due.
func clickInTurn(browsers []*browser, count int, interval time.Duration) ([]float64, error) {
	times := make([]float64, count)
	start := time.Now()
	err := inParallel(len(browsers), len(browsers), func(first int) error {
		for i := first; i < count; i += len(browsers) {
			due := start.Add(time.Duration(i) * interval)
			time.Sleep(time.Until(due))
			if err := browsers[first].click(i / len(browsers)); err != nil {
				return err
			}
			times[i] = milliseconds(time.Since(due))
		}
		return nil
	})
	return times, err
}
