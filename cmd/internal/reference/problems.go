package main

import "minikv/internal/ops"

func problemsPage(p *page) {
	p.heading(1, "Status codes")
	p.text("`minikv status --json` lists each reason why the store is not healthy in the array `problems`:")
	p.block("json", `{
  "code": "replicas-missing",
  "health": "degraded",
  "message": "12 replicas are missing and will be repaired",
  "remedy": "minikv repair"
}`)
	p.list(
		"`code` is stable: it keeps its meaning in later releases, which may add codes. The text of `message` may change.",
		"`health` is the effect of this problem. The store's health is the worst of them.",
		"`remedy` is a command line for a POSIX shell, without placeholders. It takes the endpoint and the credentials from the environment. "+
			"It is absent if no command resolves the problem. The list below says what you must do before you run it.",
	)
	p.heading(2, "Codes, with what to do")
	var lines []string
	for _, k := range ops.ProblemKinds() {
		lines = append(lines, code(string(k.Code))+" ("+string(k.Health)+"): "+k.Meaning+" "+k.Action)
	}
	p.list(lines...)
}
