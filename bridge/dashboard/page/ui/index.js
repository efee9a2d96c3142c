// What the pages import. DESIGN.md describes it.
export * from "./api.js";
export * from "./form.js";
export * from "./format.js";
export * from "./html.js";
export * from "./icon.js";
export * from "./labels.js";
export * from "./live.js";
export * from "./parts.js";
export * from "./route.js";
export * from "./selector.js";
export * from "./table.js";
export * from "./terms.js";
export * from "./words.js";
