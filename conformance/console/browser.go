// Package console tests the pages of the web console in a headless Chromium, against a real node. The tests find controls by their
// accessible names and wait for visible texts. They need chromium on the PATH.
package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// patience is the time limit of each step, long enough for a busy machine.
const patience = time.Minute

// tab is a tab of a browser. An error of a script in it fails the test.
type tab struct {
	testing.TB
	ctx      context.Context
	base     string // the address of the console, such as http://127.0.0.1:8080
	patience time.Duration
}

// profile returns a directory for a browser. Chromium's child processes may still write there after it has ended, which fails the
// cleanup of t.TempDir.
func profile(t testing.TB) string {
	dir, err := os.MkdirTemp("", "chromium")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		testrun.Await(t, patience, "the removal of "+dir, func() bool { return os.RemoveAll(dir) == nil })
	})
	return dir
}

// open starts a browser for a console. If the address has a name and a password, it signs in with them.
func open(t testing.TB, base string) *tab {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.DisableGPU, chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("lang", "en-US"), chromedp.Env("TZ=UTC"), chromedp.WindowSize(1280, 900), chromedp.StartTimeout(patience), chromedp.UserDataDir(profile(t)))
	if strings.HasPrefix(base, "https:") { // `up --secure` has a CA of its own
		options = append(options, chromedp.Flag("ignore-certificate-errors", true))
	}
	if os.Geteuid() == 0 { // Chromium does not start as root with its sandbox
		options = append(options, chromedp.NoSandbox)
	}
	allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, cancel := chromedp.NewContext(allocator)
	if err := chromedp.Do(ctx); err != nil {
		t.Fatalf("start Chromium: %v", err)
	}
	messages, read := chromedp.Console(ctx), make(chan struct{})
	go func() {
		defer close(read)
		for m, err := range messages {
			if err != nil {
				return // the browser has ended
			}
			// The browser logs error answers of the API as errors, too. The pages show these.
			if m.Type == chromedp.ConsoleException || m.Type == chromedp.ConsoleError && !strings.HasPrefix(m.Text, "Failed to load resource") {
				t.Errorf("error in the browser's console: %s", m.Text)
			}
		}
	}()
	t.Cleanup(func() {
		chromedp.Cancel(ctx)
		cancel()
		stop()
		<-read
	})
	p := &tab{TB: t, ctx: ctx, base: base, patience: patience}
	if address, err := url.Parse(base); err == nil && address.User != nil {
		user := address.User
		address.User = nil
		p.base = address.String()
		password, _ := user.Password()
		p.visit("/")
		p.signIn(user.Username(), password)
		p.loaded("Sign out")
	}
	return p
}

// signIn sends the form of the sign-in page with the keyboard.
func (p *tab) signIn(name, password string) {
	p.Helper()
	p.fill("User name", name)
	p.keys("\t" + password + "\r")
}

// loaded waits for a text of a document that may still have to replace the current one.
func (p *tab) loaded(text string) {
	p.Helper()
	testrun.Await(p, p.patience, "a page with "+text, func() bool {
		there, err := chromedp.Run(p.ctx, chromedp.Evaluate[bool]("document.body.innerText.includes("+quote(text)+")"))
		return err == nil && there
	})
}

// tools are functions for the expressions below. While a dialog is open, they look only inside it.
const tools = `
const shown = e => e.checkVisibility({ visibilityProperty: true })
const top = () => [...document.querySelectorAll('dialog[open]')].at(-1) ?? document.body
const say = e => (e.getAttribute('aria-label') ?? e.textContent).trim()
const act = name => [...top().querySelectorAll('a, button, summary')].find(e => shown(e) && !e.disabled && say(e) === name)
const control = name => [...top().querySelectorAll('input, select, textarea')].find(e => shown(e) &&
  (e.getAttribute('aria-label') === name || (e.closest('label')?.querySelector('span') ?? e.closest('label'))?.textContent.trim() === name))
const text = () => top().innerText
const painted = () => new Promise(r => requestAnimationFrame(() => setTimeout(() => r(performance.now()))))
`

// quote returns a value as a JavaScript literal.
func quote(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(b)
}

// until evaluates an expression until it is true and returns its value.
func until[T any](p *tab, what, expression string) T {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, p.patience+5*time.Second)
	defer cancel()
	script := fmt.Sprintf(`(async () => {%s
for (const end = Date.now() + %d; Date.now() < end; await new Promise(r => setTimeout(r, 20))) {
  const found = (%s)
  if (found) return { found }
}
return { page: location.href + '\n' + text() }
})()`, tools, p.patience.Milliseconds(), expression)
	answer, err := chromedp.Run(ctx, chromedp.Evaluate[struct {
		Found *T
		Page  string
	}](script, chromedp.EvalAwaitPromise))
	if errors.Is(err, context.DeadlineExceeded) {
		testrun.TimedOut(p, "%s: the browser does not answer", what)
	}
	if err != nil {
		p.Fatalf("%s: %v", what, err)
	}
	if answer.Found == nil {
		testrun.TimedOut(p, "%s: not within %v. The page:\n%s", what, p.patience, answer.Page)
	}
	return *answer.Found
}

// visit loads a page.
func (p *tab) visit(path string) {
	p.Helper()
	if err := chromedp.Do(p.ctx, chromedp.Navigate(p.base+path)); err != nil {
		p.Fatalf("load %s: %v", path, err)
	}
}

// see waits until texts are visible.
func (p *tab) see(texts ...string) {
	p.Helper()
	for _, text := range texts {
		until[bool](p, "see "+text, fmt.Sprintf("text().includes(%s)", quote(text)))
	}
}

// gone waits until a text is not visible.
func (p *tab) gone(text string) {
	p.Helper()
	until[bool](p, "no longer see "+text, fmt.Sprintf("!text().includes(%s)", quote(text)))
}

// click waits for a link or a button to be enabled and clicks it.
func (p *tab) click(name string) {
	p.Helper()
	p.press(name, fmt.Sprintf("act(%s)", quote(name)))
}

// press clicks an element with the mouse. Data that arrives meanwhile may move or replace the element, so a click that misses it is
// cancelled and repeated.
func (p *tab) press(name, element string) {
	p.Helper()
	testrun.Await(p, 2*p.patience, "a click that hits "+name, func() bool {
		at := until[[]float64](p, "click "+name, fmt.Sprintf(`(() => {
  const e = %s
  if (!e) return null
  e.scrollIntoView({ block: 'center', behavior: 'instant' })
  const r = e.getClientRects()[0], x = r.x + r.width / 2, y = r.y + r.height / 2, hit = document.elementFromPoint(x, y)
  if (!hit || !e.contains(hit) && !hit.contains(e)) return null // something covers it
  removeEventListener('click', window.checkClick, true)
  window.missed = true
  window.checkClick = click => {
    window.missed = click.target !== hit && !(%[1]s)?.contains(click.target)
    if (missed) { click.preventDefault(); click.stopImmediatePropagation() }
  }
  addEventListener('click', checkClick, { capture: true, once: true })
  return [x, y]
})()`, element))
		if err := chromedp.Do(p.ctx, chromedp.MouseClickXY(at[0], at[1])); err != nil {
			p.Fatalf("click %s: %v", name, err)
		}
		missed, err := chromedp.Run(p.ctx, chromedp.Evaluate[bool]("window.missed === true"))
		return err != nil || !missed // an error: the click has loaded another document
	})
}

// tick clicks a checkbox.
func (p *tab) tick(name string) {
	p.Helper()
	p.press(name, fmt.Sprintf("control(%s)", quote(name)))
}

// fill replaces the text of a field by typing.
func (p *tab) fill(name, text string) {
	p.Helper()
	p.press(name, fmt.Sprintf("control(%s)", quote(name)))
	until[bool](p, "select the text of "+name, fmt.Sprintf("(control(%s).select(), true)", quote(name)))
	p.keys(text)
}

// keys types where the focus is.
func (p *tab) keys(text string) {
	p.Helper()
	if err := chromedp.Do(p.ctx, chromedp.KeyEvent(text)); err != nil {
		p.Fatalf("type %q: %v", text, err)
	}
}

// await waits until the page has loaded another document, which ends the scripts that run in the one before.
func (p *tab) await(path string) {
	p.Helper()
	for end := time.Now().Add(p.patience); time.Now().Before(end); {
		if at, err := chromedp.Run(p.ctx, chromedp.Evaluate[string]("new Promise(r => setTimeout(r, 20, location.pathname))", chromedp.EvalAwaitPromise)); err == nil && at == path {
			return
		}
	}
	testrun.TimedOut(p, "the page has not gone to %s", path)
}

// save clicks a button that saves a file and returns its content.
func (p *tab) save(name string) string {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	dir, events := p.TempDir(), true
	progress := chromedp.BrowserEvents(ctx, browser.DownloadProgress)
	if _, err := chromedp.CallBrowser(ctx, browser.SetDownloadBehavior, browser.SetDownloadBehaviorParams{
		Behavior: browser.SetDownloadBehaviorBehaviorAllowAndName, DownloadPath: dir, EventsEnabled: &events}); err != nil {
		p.Fatal(err)
	}
	p.click(name)
	for e, err := range progress {
		if err != nil {
			p.Fatalf("save a file by %s: %v", name, err)
		}
		if e.State == browser.DownloadProgressStateCompleted {
			b, err := os.ReadFile(filepath.Join(dir, e.GUID))
			if err != nil {
				p.Fatal(err)
			}
			return string(b)
		}
	}
	return ""
}

// paste replaces the text of a field.
func (p *tab) paste(name, text string) {
	p.Helper()
	p.set(name, fmt.Sprintf("e.value = %s", quote(text)))
}

// choose selects an option of a select element by its text.
func (p *tab) choose(name, option string) {
	p.Helper()
	p.set(name, fmt.Sprintf(`const option = [...e.options].find(o => o.text === %s)
  if (!option) return false // the page may still load it
  e.value = option.value`, quote(option)))
}

// set changes a control by script: a headless browser does not draw the list of a select element.
func (p *tab) set(name, change string) {
	p.Helper()
	until[bool](p, "set "+name, fmt.Sprintf(`(() => {
  const e = control(%s)
  if (!e) return false
  %s
  e.dispatchEvent(new Event('input', { bubbles: true }))
  e.dispatchEvent(new Event('change', { bubbles: true }))
  return true
})()`, quote(name), change))
}
