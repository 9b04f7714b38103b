// The page "Branding": shrinks a large logo, and shows unsaved values in the example.
const MAX_WIDTH = 384; // twice the size in page.html, for screens with a high resolution
const MAX_HEIGHT = 96;

const fields = () => document.getElementById("brand").elements;
const example = () => document.querySelector("iframe").contentDocument;

// The image belongs to the example, because the policy of this page forbids `data:` URLs.
async function loadImage(file) {
  const reader = new FileReader();
  await new Promise((resolve) => { reader.onloadend = resolve; reader.readAsDataURL(file); });
  const image = Object.assign(example().createElement("img"), { src: reader.result, alt: "" });
  await image.decode();
  return image;
}

async function shrink(image, maxBytes, scale = Math.min(1, MAX_WIDTH / image.width, MAX_HEIGHT / image.height)) {
  const canvas = new OffscreenCanvas(Math.ceil(image.width * scale), Math.ceil(image.height * scale));
  const context = Object.assign(canvas.getContext("2d"), { imageSmoothingQuality: "high" });
  context.drawImage(image, 0, 0, canvas.width, canvas.height);
  const blob = await canvas.convertToBlob({ type: "image/webp", quality: 0.9 }); // Safari returns a PNG instead
  return blob.size <= maxBytes ? blob : shrink(image, maxBytes, scale * 0.8);
}

const images = new WeakMap(); // by file

async function prepareLogo(field) {
  const [chosen] = field.files;
  const { maxLogoBytes, unreadable } = field.dataset;
  try {
    const content = chosen.size > maxLogoBytes ? await shrink(await loadImage(chosen), maxLogoBytes) : chosen;
    const image = await loadImage(content);
    if (field.files[0] !== chosen) return;
    const transfer = new DataTransfer();
    transfer.items.add(new File([content], chosen.name, { type: content.type }));
    field.files = transfer.files;
    images.set(field.files[0], image);
  } catch {
    field.value = "";
    document.getElementById("complaint").textContent = unreadable;
  }
}

function showNameAndLogo() {
  const { logo, name, remove_logo: remove } = fields();
  const page = example();
  const header = page.querySelector("header") ?? page.body.insertBefore(page.createElement("header"), page.body.firstChild);
  if (!images.has(page)) images.set(page, header.querySelector("img")); // the saved logo
  const image = images.get(logo.files[0]) ?? (remove?.checked ? null : images.get(page));
  header.replaceChildren(image ?? "", name.value);
}

// The service adjusts the colour, so that the example matches the real pages.
async function showColor() {
  const { value } = fields().color;
  if (!/^\s*#?([\da-f]{3}){0,2}\s*$/i.test(value)) return;
  const response = await fetch(`/ui/branding?readable=${encodeURIComponent(value)}`, { redirect: "manual" });
  const color = await response.text();
  if (response.ok && value === fields().color.value) example().documentElement.style.setProperty("--accent", color);
}

document.addEventListener("input", ({ target }) => {
  if (!target.matches("#brand *")) return;
  const { color, picker } = fields();
  if (target === picker) color.value = picker.value;
  if (target === color && /^#?[\da-f]{6}$/i.test(color.value)) picker.value = `#${color.value.slice(-6)}`;
  if (target === picker || target === color) showColor().catch(() => {}); else showNameAndLogo();
});

document.addEventListener("change", async ({ target }) => {
  if (!target.matches("#brand #logo")) return;
  if (target.files.length) await prepareLogo(target);
  showNameAndLogo();
});
