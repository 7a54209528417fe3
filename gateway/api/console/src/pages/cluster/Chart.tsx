// A time series chart. All charts of a page share one cursor.
import { ChartLine, Table2 } from "lucide";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { exactTime } from "../../lib/format";
import { isDark } from "../../lib/theme";
import { Button } from "../../ui/Button";
import { Dialog, openDialog } from "../../ui/Dialog";
import { Icon } from "../../ui/Icon";
import { Table } from "../../ui/Table";
import "./cluster.css";

export interface Line {
  label: string;
  /** null is a gap. */
  values: (number | null)[];
  bad?: boolean;
}

export interface ChartProps {
  title: string;
  /** Unix seconds. */
  times: number[];
  lines: Line[];
  format: (value: number) => string;
  /** Puts the grid lines at powers of two. */
  binary?: boolean;
}

const palettes = {
  light: {
    lines: ["#0b8a7f", "#3b6fd4", "#b9770e", "#8e54c9", "#c2477f", "#57616e"],
    bad: "#b92b27",
    text: "#57616e",
    grid: "#e9ecf0",
  },
  dark: {
    lines: ["#4fd1c0", "#7aa7ff", "#e5b045", "#c39bf2", "#f291bd", "#9aa5b3"],
    bad: "#ff8078",
    text: "#9aa5b3",
    grid: "#232a33",
  },
};
const height = 150;
const binarySteps = Array.from({ length: 60 }, (_, i) => 2 ** i);

function tick(seconds: number, step: number): string {
  const date = new Date(seconds * 1000);
  if (step >= 86400) return date.toLocaleDateString("en-GB", { day: "numeric", month: "short" });
  return date.toLocaleTimeString("en-GB", { timeStyle: step < 60 ? "medium" : "short" });
}

function showTable({ title, times, lines, format }: ChartProps): void {
  const value = (v: number | null | undefined) => (typeof v === "number" ? format(v) : "no data");
  openDialog(
    <Dialog title={title} wide>
      <Table
        label={title}
        rows={times.map((_, i) => i).reverse()}
        rowKey={(i) => i}
        columns={[
          { title: "Time", sort: (i) => i, cell: (i) => exactTime((times[i] ?? 0) * 1000) },
          ...lines.map(({ label, values }) => ({ title: label, numeric: true, cell: (i: number) => value(values[i]) })),
        ]}
      />
    </Dialog>,
  );
}

export function Chart(props: ChartProps) {
  const { title, times, lines, format, binary } = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  const [cursor, setCursor] = useState<number | null>();
  const palette = palettes[isDark.value ? "dark" : "light"];
  const colorOf = (line: Line, i: number) => (line.bad ? palette.bad : palette.lines[i % palette.lines.length]);
  const data: uPlot.AlignedData = [times, ...lines.map((line) => line.values)];

  useEffect(() => {
    const element = box.current as HTMLDivElement;
    const axis = { stroke: palette.text, font: "11px Inter, sans-serif", ticks: { show: false } };
    const chart = new uPlot(
      {
        width: element.clientWidth,
        height,
        legend: { show: false },
        padding: [8, 28, 0, 0],
        cursor: { y: false, sync: { key: "charts" }, drag: { x: false } },
        scales: { y: { range: (_, _min, max) => [0, max > 0 ? max * 1.1 : 1] } },
        hooks: { setCursor: [(u) => setCursor(u.cursor.idx)] },
        axes: [
          {
            ...axis,
            size: 24,
            space: 80,
            grid: { show: false },
            values: (_, all, _i, _space, step) => all.map((t) => tick(t, step)),
          },
          {
            ...axis,
            size: 72,
            grid: { stroke: palette.grid, width: 1 },
            incrs: binary ? binarySteps : undefined,
            values: (_, all) => all.map(format),
          },
        ],
        series: [
          {},
          ...lines.map((line, i) => ({
            stroke: colorOf(line, i),
            fill: `${colorOf(line, i)}14`,
            width: 1.5,
            points: { size: 4, space: 40 },
          })),
        ],
      },
      data,
      element,
    );
    plot.current = chart;
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, [palette, lines.map((line) => line.label).join("\n")]);
  useEffect(() => plot.current?.setData(data), [times]);

  const shown = ({ values }: Line) =>
    typeof cursor === "number" ? values[cursor] : values.slice(-3).findLast((v) => v !== null);
  return (
    <section class="card chart" aria-label={title}>
      <div class="row">
        <h2 class="grow">{title}</h2>
        {typeof cursor === "number" && <span class="muted small">{tick(times[cursor] ?? 0, 1)}</span>}
        <Button kind="quiet" icon={Table2} label={`Show ${title} as a table`} onClick={() => showTable(props)} />
      </div>
      <ul class="legend">
        {lines.map((line, i) => {
          const value = shown(line);
          return (
            <li key={line.label}>
              <i style={{ background: colorOf(line, i) }} />
              {line.label} <strong>{typeof value === "number" ? format(value) : "–"}</strong>
            </li>
          );
        })}
      </ul>
      <div class="plot" ref={box} aria-hidden="true" />
      {lines.every((line) => line.values.every((v) => v === null)) && (
        <p class="no-data row muted small">
          <Icon icon={ChartLine} />
          No data in this period
        </p>
      )}
    </section>
  );
}
