// Shows the styles of a terminal so that they can be read on a light page and on a dark one.

import { h } from "../base/dom.js";

/** WCAG asks for 4.5. */
const CONTRAST_MIN = 4.6;
const MIX_STEPS = 20;
const FONT_STYLES = ["bold", "italic", "underline", "struck"];

const rgb = (hex) => hex.match(/../g).map((pair) => parseInt(pair, 16));
const BLACK = rgb("000000");
const WHITE = rgb("ffffff");
const BASIC = `000000 b3261e 1a7f37 e5b800 1f5fc4 a537b5 0e8fa3 e5e5e5
  666666 d92d20 3fd068 ffe14d 5c9dff e07bf0 4dd8e8 ffffff`.split(/\s+/).map(rgb);
// The page has its own red, green, yellow, blue and grey.
const CLASSES = {
  1: "broken", 2: "fine", 3: "absent", 4: "live",
  8: "off", 9: "broken", 10: "fine", 11: "absent", 12: "live",
};
// --text and --raised of style.css, light and dark.
const THEMES = [["1a1e23", "f5f7f9"], ["e3e7ec", "1d2126"]].map((pair) => pair.map(rgb));

/**
 * The element for a part with a style. It must not be given to `update`: the content security
 * policy lets a script set the properties of a style, but not copy the attribute.
 * @param {import("../base/terminal.js").Part} part
 * @returns {Element}
 */
export function styled({ text, style }) {
  const node = h(["span", ...FONT_STYLES.filter((name) => style[name])].join("."), text);
  const isFilled = style.inverse || style.background !== undefined;
  if (!isFilled && style.colour in CLASSES) {
    node.classList.add(CLASSES[style.colour]);
  } else if (!isFilled && isOrdinary(rgbOf(style.colour))) {
    if (style.dim) node.classList.add("off");
  } else {
    const [light, dark] = THEMES.map((theme) => coloursIn(theme, style));
    node.style.color = `light-dark(rgb(${light.front}), rgb(${dark.front}))`;
    if (isFilled) node.style.background = `light-dark(rgb(${light.back}), rgb(${dark.back}))`;
  }
  return node;
}

// Programs choose white or black for the most legible text on the background that they expect.
const isOrdinary = (colour) => !colour || Math.min(...colour) > 220 || Math.max(...colour) < 35;

function coloursIn([text, page], { colour, background, inverse }) {
  const pair = [rgbOf(colour) ?? text, rgbOf(background) ?? page];
  const [front, back] = inverse ? pair.reverse() : pair;
  return { front: legible(front, back), back };
}

// The 256 colours are 16 basic ones, a cube of 6 × 6 × 6, and 24 greys.
function rgbOf(colour) {
  if (typeof colour !== "number") return colour;
  if (colour < 16) return BASIC[colour];
  if (colour >= 232) return Array(3).fill(8 + 10 * (colour - 232));
  const levels = [0, 95, 135, 175, 215, 255];
  return [36, 6, 1].map((unit) => levels[Math.floor((colour - 16) / unit) % 6]);
}

// Mixes in as little black or white as the contrast needs.
function legible(front, back) {
  const best = contrast(BLACK, back) > contrast(WHITE, back) ? BLACK : WHITE;
  for (let step = 0; step < MIX_STEPS; step += 1) {
    const mixed = front.map((value, at) =>
      Math.round(value + (best[at] - value) * step / MIX_STEPS));
    if (contrast(mixed, back) >= CONTRAST_MIN) return mixed;
    if (isOrdinary(front)) break;
  }
  return best;
}

// As WCAG 2 defines these two.
function contrast(one, other) {
  const ratio = (luminance(one) + 0.05) / (luminance(other) + 0.05);
  return Math.max(ratio, 1 / ratio);
}

function luminance(colour) {
  const [red, green, blue] = colour.map((value) => value / 255)
    .map((share) => (share <= 0.04045 ? share / 12.92 : ((share + 0.055) / 1.055) ** 2.4));
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
}
