import { useQuery } from "../../lib/query";
import { Loaded } from "../../ui/States";
import { Meter, Size } from "../../ui/Values";
import { listSpace } from "../buckets/space";

export function Largest() {
  return (
    <Loaded query={useQuery(listSpace, [], { poll: 30_000 })}>
      {(largest) =>
        largest.length === 0 ? (
          <p class="muted">There is no bucket whose size you may see.</p>
        ) : (
          <div class="largest">
            {largest.slice(0, 5).map(({ name, size, parts, link }) => (
              <div key={name} title={parts}>
                <a href={link}>{name}</a>
                <Meter value={size} max={largest[0]?.size ?? 0} label={`Size of ${name}`} />
                <Size value={size} />
              </div>
            ))}
          </div>
        )
      }
    </Loaded>
  );
}
