// A reporter that ends the output with the place and cause of each failure, for CI logs that show only their last lines.
import { stripVTControlCharacters } from "node:util";
import type { Reporter, TestCase, TestResult } from "@playwright/test/reporter";

export default class Failures implements Reporter {
  private readonly lines: string[] = [];

  onTestEnd(test: TestCase, { errors }: TestResult): void {
    for (const { location, message = "" } of errors) {
      const cause = stripVTControlCharacters(message).replace(/\s+/g, " ").slice(0, 400);
      this.lines.push(`${test.title}, line ${location?.line}: ${cause}`);
    }
  }

  async onExit(): Promise<void> {
    for (const line of this.lines) console.log(line);
  }
}
