package member

import "time"

// problemRepeatEvery is when what was said of a lasting trouble is said again.
const problemRepeatEvery = time.Minute

// problemLog remembers what was logged, by topic.
type problemLog map[string]problem

type problem struct {
	text     string
	loggedAt time.Time
}

// report logs a trouble when it is new, has changed or has lasted for problemRepeatEvery since it
// was last told, and its end. No text: there is none.
func (t *problemLog) report(topic, text string, now time.Time, onProblem func(text string), onResolved func()) {
	was, is := (*t)[topic], text != ""
	switch {
	case is && (was.text != text || now.Sub(was.loggedAt) >= problemRepeatEvery):
		if *t == nil {
			*t = problemLog{}
		}
		(*t)[topic] = problem{text, now}
		onProblem(text)
	case !is && was.text != "":
		delete(*t, topic)
		onResolved()
	}
}
