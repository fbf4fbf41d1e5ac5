//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"io"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/cluster"
	"weedd/volume/base/testkit"
)

// pages checks clusters in a real browser: a healthy one that loses its leader, one
// with many volumes and a full disk, and one that a link leads to.
func pages(t *testing.T, binary string) {
	t.Parallel()
	t.Run("three hosts, one of which dies", func(t *testing.T) { t.Parallel(); pageOfThree(t, binary) })
	t.Run("300 volumes and a full disk", func(t *testing.T) { t.Parallel(); pageOfMany(t, binary) })
	t.Run("a link asks before it deletes", func(t *testing.T) { t.Parallel(); linkAsksFirst(t, binary) })
}

func pageOfThree(t *testing.T, binary string) {
	nodes := threeHosts(t, binary)
	for _, n := range nodes {
		n.start()
	}
	awaitReady(t, nodes[:]...)
	b := openBrowser(t) // after the nodes, so that it is closed first: its page keeps polling
	leader, others := leaderOf(t, nodes[0], nodes)
	at := others[0]
	b.do("open", "http://"+at.master()+"/", nil)

	picture := filepath.Join(t.TempDir(), "leaf & <b>stem.png")
	drawn := draw(t)
	if err := os.WriteFile(picture, drawn, 0o600); err != nil {
		t.Fatal(err)
	}
	var link, found string
	b.do("upload", picture, &link)
	if status, got, err := request(http.MethodGet, link); err != nil || status != http.StatusOK || !bytes.Equal(got, drawn) {
		t.Errorf("%s, the link of the upload: %d, %d bytes of %d, %v", link, status, len(got), len(drawn), err)
	}
	b.do("open", "http://"+at.master()+"/", nil)
	b.do("find", path.Base(link), &found)
	if !strings.Contains(found, "leaf & <b>stem.png") || strings.Count(found, ":8080: ") != 2 {
		t.Errorf("of the file that was looked up the page tells:\n%s", found)
	}

	if code, _, errOut := tool(t, binary, "put", "--master", others[1].master(), "--collection", "letters", "e2e_test.go", "page_test.go"); code != 0 {
		t.Fatal(errOut)
	}
	b.until(`document.querySelector('[data-collection="letters"]')?.dataset.files === "2"`)
	b.until(`document.querySelector('#health').dataset.state === 'ok'`)
	b.until(`document.querySelectorAll('#traffic [data-graph]').length === 3`)
	b.until(`document.querySelectorAll('#events [data-event]').length > 0`)
	b.browse(at, picture)
	b.audit()
	b.usableByKeyboard()
	b.compare(at)

	leader.kill()
	b.until(`document.querySelector('[data-node="` + leader.volume() + `"]')?.dataset.alive === 'false'`) // without a leader the page has no nodes
	b.until(`document.querySelector('#health').dataset.state === 'error' && document.querySelectorAll('#traffic [data-graph]').length === 3`)
	b.audit()
	b.compare(at)
}

func pageOfMany(t *testing.T, binary string) {
	n := loneNode(t, binary)
	full := filepath.Join(filepath.Dir(n.data), "full")
	mount := []string{"unshare", "--mount", "--map-root-user", "sh", "-ec", `mkdir -p "$0"; mount -t tmpfs -o size=32m full "$0"; exec "$@"`, full}
	if out, err := exec.Command(mount[0], append(mount[1:], "true")...).CombinedOutput(); err != nil {
		t.Logf("%v: %s", err, out)
		notChecked(t, "the page with a full disk: this machine gives tests no mounts of their own")
	}
	n.under, n.env = mount, []string{"WEEDD_MASTER_VOLUME_SIZE_LIMIT=1MiB"}
	disks := fmt.Sprintf("\n[[volume.disks]]\npath = %q\n\n[[volume.disks]]\npath = %q\n", filepath.Join(n.data, "volumes"), full)
	config, err := os.ReadFile(n.config)
	if err == nil {
		err = os.WriteFile(n.config, append(config, disks...), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	n.logs.Expect("data directory is full")
	n.start()
	awaitReady(t, n)
	b := openBrowser(t) // after the node, so that it is closed first: its page keeps polling
	var grown errgroup.Group
	grown.SetLimit(8)
	for i := range 100 {
		grown.Go(func() error {
			status, said, err := request(http.MethodPost, fmt.Sprintf("http://%s/vol/grow?count=3&collection=c%02d", n.master(), i))
			if err == nil && status != http.StatusOK {
				err = fmt.Errorf("grow: %d: %s", status, said)
			}
			return err
		})
	}
	if err := grown.Wait(); err != nil {
		t.Fatal(err)
	}
	b.do("open", "http://"+n.master()+"/", nil)
	b.until(`document.querySelector('#volumes').dataset.count === "300"`)
	b.audit()
	shown := b.compare(n)
	if problems := strings.Join(shown.Problems, "\n"); len(shown.Collections) != 100 || !strings.Contains(problems, full) {
		t.Errorf("%d collections, problems: %s", len(shown.Collections), problems)
	}
}

// browse lists a collection of two pages, and leaves its first page open. All its files but the picture
// have markup as their names and contents.
func (b *browser) browse(n *node, picture string) {
	b.t.Helper()
	args := []string{"put", "--master", n.master(), "--collection", "album", picture}
	for i := range 52 {
		path := filepath.Join(filepath.Dir(picture), fmt.Sprintf(`<img src=x onerror="window.ran=%d">%s.svg`, i, strings.Repeat("w", i)))
		if err := os.WriteFile(path, []byte(`<svg xmlns="http://www.w3.org/2000/svg" onload="top.ran=1"/>`), 0o600); err != nil {
			b.t.Fatal(err)
		}
		args = append(args, path)
	}
	if code, _, errOut := tool(b.t, n.binary, args...); code != 0 {
		b.t.Fatal(errOut)
	}
	const link = `[data-collection="album"] a`
	shows := func(files int, text string) {
		b.t.Helper()
		b.until(fmt.Sprintf(`document.querySelectorAll('#stored li').length === %d && document.querySelector('#stored').innerText.includes(%q) && !window.ran`, files, text))
	}
	b.do("click", link, nil)
	shows(50, `<img src=x onerror="window.ran=`)
	b.do("click", `#stored [data-go="next"]`, nil)
	shows(3, "Files 51 to 53.")
	b.do("search", "leaf*", nil)
	shows(1, "leaf & <b>stem.png")
	b.until(`document.querySelector('#stored canvas')?.getContext('2d').getImageData(0, 0, 1, 1).data[1] === 200`)
	b.do("refuse", link, nil)
	shows(0, "Only an admin may list files")
	b.do("click", link, nil)
	shows(50, "Files 1 to 50.")
}

// draw returns a small picture.
func draw(t *testing.T) []byte {
	t.Helper()
	leaf := image.NewRGBA(image.Rect(0, 0, 60, 40))
	for i := range 40 {
		leaf.Set(i, i, color.RGBA{G: 200, A: 255})
	}
	var out bytes.Buffer
	if err := png.Encode(&out, leaf); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// browser is a real browser that shows the page of a master. testdata/page/browser.js has
// its commands.
type browser struct {
	t       *testing.T
	in      io.Writer
	answers *bufio.Reader
}

// requireChromium returns the browser's program, or skips the test.
func requireChromium(t *testing.T) string {
	t.Helper()
	chromium, err := exec.LookPath("chromium")
	if err != nil {
		notChecked(t, "the page in a browser: chromium is not installed")
	}
	if exec.Command("node", "-e", "require('playwright-core'); require('axe-core')").Run() != nil {
		notChecked(t, "the page in a browser: node finds no playwright-core and axe-core; NODE_PATH may name where they are")
	}
	return chromium
}

// openBrowser starts a browser. By the end of the test, it must have seen no error in any
// page, and sent requests only to hosts of the cluster. A rule gives a name an address: "MAP a.lan 127.0.0.1".
func openBrowser(t *testing.T, rules ...string) *browser {
	t.Helper()
	cmd := exec.Command("node", append([]string{"testdata/page/browser.js", requireChromium(t)}, rules...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var log bytes.Buffer
	cmd.Stderr = &log
	in, notIn := cmd.StdinPipe()
	out, notOut := cmd.StdoutPipe()
	if err := errors.Join(notIn, notOut, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	b := &browser{t, in, bufio.NewReader(out)}
	t.Cleanup(func() {
		var troubles []string
		if !t.Failed() {
			b.do("troubles", nil, &troubles)
		}
		for _, trouble := range troubles {
			t.Error(trouble)
		}
		if err := errors.Join(in.Close(), cmd.Wait()); err != nil {
			t.Errorf("browser: %v\n%s", err, log.String())
		}
	})
	return b
}

// do runs a command in the browser.
func (b *browser) do(what string, with, result any) {
	b.t.Helper()
	command, err := json.Marshal(map[string]any{"do": what, "with": with})
	if err != nil {
		b.t.Fatal(err)
	}
	began := time.Now()
	_, notSent := b.in.Write(append(command, '\n'))
	line, notSaid := b.answers.ReadBytes('\n')
	var answer struct {
		Result json.RawMessage
		Error  string
	}
	if err := errors.Join(notSent, notSaid); err != nil {
		b.t.Fatalf("%s: %v", command, err)
	}
	if err := json.Unmarshal(line, &answer); err != nil || answer.Error != "" {
		b.t.Fatalf("%s: %s %v", command, answer.Error, err)
	}
	b.t.Logf("%s took %s", command, time.Since(began).Round(10*time.Millisecond))
	if result != nil {
		if err := json.Unmarshal(answer.Result, result); err != nil {
			b.t.Fatalf("%s: %v: %s", command, err, line)
		}
	}
}

// until waits until the expression is true in the page, which updates itself.
func (b *browser) until(expression string) { b.t.Helper(); b.do("until", expression, nil) }
func (b *browser) audit()                  { b.t.Helper(); b.none("audit") }
func (b *browser) usableByKeyboard()       { b.t.Helper(); b.none("keyboard") }

// none runs a check in the browser that must find nothing.
func (b *browser) none(what string) {
	b.t.Helper()
	var found []string
	b.do(what, nil, &found)
	for _, f := range found {
		b.t.Errorf("%s: %s", what, f)
	}
}

// pageShows is the content of a page.
type pageShows struct {
	Health   string
	Problems []string
	pageNumbers
	Free map[string]map[string]float64 // bytes, by volume server and directory
}

// pageNumbers are the numbers that the page gets from the cluster.
type pageNumbers struct {
	Volumes     int
	Collections map[string]pageFiles
	Alive       map[string]bool // by volume server
}

type pageFiles struct {
	Files, Volumes int
	Bytes          int64
}

// compare opens the page again, with long lists, and compares it with `weedd status
// --json` before and after. If those two agree, the page must agree with them.
func (b *browser) compare(n *node) (page pageShows) {
	b.t.Helper()
	status := func() (v cluster.View) {
		_, out, errOut := tool(b.t, n.binary, "status", "--master", n.master(), "--json")
		if err := json.Unmarshal([]byte(out), &v); err != nil {
			b.t.Fatalf("status: %v: %s", err, errOut)
		}
		return v
	}
	testkit.Await(b.t, "the page is as the status", func() error {
		before := status()
		b.do("open", "http://"+n.master()+"/?all=1", nil)
		page = pageShows{}
		b.do("look", nil, &page)
		want := numbersOf(before)
		if after := status(); !reflect.DeepEqual(want, numbersOf(after)) || before.Health() != after.Health() {
			return errors.New("the cluster changes")
		}
		if !reflect.DeepEqual(page.pageNumbers, want) || !strings.EqualFold(page.Health, before.Health()) {
			return fmt.Errorf("the page has %q, %+v, the status %q, %+v", page.Health, page.pageNumbers, before.Health(), want)
		}
		for _, node := range before.Nodes {
			for _, d := range node.Disks { // other programs use these disks, too
				if free := page.Free[node.URL][d.Dir]; math.Abs(free-float64(d.FreeB)) > 1<<30 || free == 0 {
					return fmt.Errorf("%s at %s has %.0f bytes free on the page, %d in the status", d.Dir, node.URL, free, d.FreeB)
				}
			}
		}
		return nil
	})
	return page
}

func numbersOf(v cluster.View) pageNumbers {
	n := pageNumbers{Volumes: len(v.Volumes), Collections: map[string]pageFiles{}, Alive: map[string]bool{}}
	for _, vol := range v.Volumes {
		sum, name := vol.Sum(), vol.Entry.Spec.Collection
		c := n.Collections[name]
		n.Collections[name] = pageFiles{c.Files + int(sum.Files-sum.Deleted), c.Volumes + 1, c.Bytes + sum.Size}
	}
	for _, node := range v.Nodes {
		n.Alive[node.URL] = node.Alive
	}
	return n
}
