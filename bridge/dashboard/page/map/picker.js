// A map on which a click sets a position.
import { api, html, useApi, useEffect, useState } from "../ui/index.js";
import { BaseMap, element, markerOf } from "./base.js";

/**
 * @param {{lat?: string|number, lon?: string|number, hint: string, onPick: (lat: string, lon: string) => void}} props
 */
export function PositionPicker({ lat, lon, hint, onPick }) {
  const { data } = useApi(api("inventory/map")), [map, setMap] = useState(/** @type {any} */ (null));
  const [y, x] = [lat, lon].map((text) => parseFloat(String(text).replace(",", ".")));
  const valid = Math.abs(y) <= 90 && Math.abs(x) <= 180;
  useEffect(() => {
    map?.on("click", (/** @type {any} */ e) => onPick(e.latlng.lat.toFixed(6), e.latlng.wrap().lng.toFixed(6)));
  }, [map]);
  useEffect(() => {
    if (!map || !valid) return;
    const marker = markerOf([y, x], element("span", "mark picked"), { interactive: false }).addTo(map);
    if (!map.getBounds().contains([y, x])) map.panTo([y, x], { animate: false });
    return () => { marker.remove(); };
  }, [map, y, x]);
  if (!data?.home && !data?.tiles.url) return null; // there is nothing to aim at
  return html`
    <div class="picker"><${BaseMap} home=${data.home} tiles=${data.tiles} onReady=${setMap} /><small>${hint}</small>
      </div>`;
}
