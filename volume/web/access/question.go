package access

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"weedd/volume"
	"weedd/volume/web"
)

// A browser sends GET for a link, a redirect, an image or a prefetch, and no header tells whether its user wants
// that. So a browser's GET runs no admin's action. It gets a page that asks for confirmation, whose button sends POST.

// questions are the actions that SeaweedFS's clients request by GET, by their paths.
var questions = map[string]string{
	"/col/delete": "Delete this collection and all its files permanently?",
	"/vol/grow":   "Create these volumes?",
	"/vol/vacuum": "Compact the volumes?",
}

// errUnconfirmed refuses a request only because it is a browser's GET or HEAD.
var errUnconfirmed = fmt.Errorf("%w: a browser must confirm an admin's action on a page of this node", volume.ErrUnauthorized)

// checkAction refuses a request for an action unless its sender intends it, and checkCaller accepts it.
func (a *Rules) checkAction(r *http.Request, checkCaller func(*http.Request) error) error {
	if !isRead(r) || !isFromBrowser(r) || namesOtherSite(r) {
		return cmp.Or(a.checkSite(r), checkCaller(r))
	}
	if err := cmp.Or(a.checkHost(r), checkCaller(r)); err != nil { // a confirmation would be refused too, so none is asked for
		return err
	}
	return fmt.Errorf("%w. In a terminal, use: %s", errUnconfirmed, curlCommand(r))
}

//go:embed question.html
var questionHTML string

var questionPage = web.NewPageTemplate(questionHTML, "body { max-width: 44rem; } section, form { display: grid; gap: 1rem; } button { justify-self: start; }", "", nil)

type questionData struct {
	Host, Title string
	IsQuestion  bool
	Params      url.Values
}

// Ask sends the page that asks for confirmation, if r was refused with err only for want of a confirmation. The status is that of a
// refusal, since nothing was done. Ask returns err if it has not responded.
func Ask(w http.ResponseWriter, r *http.Request, err error) error {
	if !needsQuestion(r, err) || !strings.Contains(r.Header.Get("Accept"), "text/html") {
		return err
	}
	params := r.URL.Query()
	params.Del("jwt")
	data := questionData{Host: r.Host, Title: questions[r.URL.Path], IsQuestion: true, Params: params}
	return questionPage.Send(w, r, http.StatusUnauthorized, data)
}

func needsQuestion(r *http.Request, err error) bool {
	return errors.Is(err, errUnconfirmed) && questions[r.URL.Path] != ""
}

// IsAnswer reports whether r comes from the button of the page that Ask sends. Its form must have been parsed.
func IsAnswer(r *http.Request) bool { return r.PostForm.Has("confirmed") }

// SendResult responds to the button with a page that says what was done.
func SendResult(w http.ResponseWriter, r *http.Request, result string) error {
	return questionPage.Send(w, r, http.StatusOK, questionData{Host: r.Host, Title: result})
}
