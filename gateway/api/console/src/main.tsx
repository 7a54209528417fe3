import { render } from "preact";
import "./ui/base.css";
import "./ui/components.css";
import "./app/frame.css";
import { App } from "./app/App";

render(<App />, document.getElementById("app") as HTMLElement);
